//! Turns text into lines of glyphs: font fallback, right-to-left ordering, shaping and line breaking.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use rustybuzz::{Direction, ShapePlan, UnicodeBuffer};
use unicode_bidi::{Level, ParagraphBidiInfo};
use unicode_script::{Script, UnicodeScript as _};
use unicode_segmentation::UnicodeSegmentation as _;

use super::fonts::Font;

/// Lengths are shares of the font size.
pub struct Glyph {
    pub id: u16,
    pub advance: f32,
    pub offset: (f32, f32),
    /// The bytes of the run's text that the glyph shows, alone or with its neighbours.
    pub cluster: Range<usize>,
}

/// Glyphs of one font, from left to right.
pub struct Run {
    pub font: &'static Font,
    pub text: String,
    pub glyphs: Vec<Glyph>,
}

/// Runs from left to right.
pub struct TextLine(pub Vec<Run>);

#[derive(Default)]
pub struct Typesetter {
    /// By font name. Making a plan takes much longer than shaping a line with it.
    plans: HashMap<(&'static str, rustybuzz::Script, Direction), ShapePlan>,
    /// The characters that no font has.
    pub missing: BTreeSet<char>,
}

impl TextLine {
    pub fn width(&self) -> f32 {
        self.0.iter().flat_map(|run| &run.glyphs).map(|glyph| glyph.advance).sum()
    }
}

impl Typesetter {
    /// Breaks a paragraph into lines of at most `width` times the font size.
    pub fn wrap(&mut self, text: &str, is_bold: bool, width: f32) -> Vec<TextLine> {
        let text = self.printable(text.trim());
        if text.is_empty() {
            return Vec::new();
        }
        let level = ParagraphBidiInfo::new(&text, None).paragraph_level;
        let mut shape = |part: &str| self.line(part, is_bold, level);
        let whole = shape(&text);
        if whole.width() <= width {
            return vec![whole];
        }

        let (mut lines, mut start, mut end, mut used) = (Vec::new(), 0, 0, 0.0);
        for (word_end, _) in unicode_linebreak::linebreaks(&text) {
            let word = &text[end..word_end];
            let is_too_long = shape(word.trim_end()).width() > width;
            for piece in if is_too_long { word.graphemes(true).collect() } else { vec![word] } {
                if end > start && used + shape(piece.trim_end()).width() > width {
                    lines.push(shape(text[start..end].trim()));
                    (start, used) = (end, 0.0);
                }
                (end, used) = (end + piece.len(), used + shape(piece).width());
            }
        }
        lines.push(shape(text[start..].trim()));
        lines
    }

    /// Replaces each character that no font has by its code point, so that the reader sees the gap.
    fn printable(&mut self, text: &str) -> String {
        let mut printable = String::with_capacity(text.len());
        for letter in text.chars() {
            if Font::built_in(false).has(letter) || is_invisible(letter) {
                printable.push(letter);
            } else if letter.is_whitespace() {
                printable.push(' ');
            } else if !letter.is_control() && Font::installed(letter).is_some() {
                printable.push(letter);
            } else {
                self.missing.insert(letter);
                printable.push_str(&format!("[U+{:04X}]", u32::from(letter)));
            }
        }
        printable
    }

    fn line(&mut self, text: &str, is_bold: bool, level: Level) -> TextLine {
        let mut runs = Vec::new();
        if !text.is_empty() {
            let (levels, ranges) = ParagraphBidiInfo::new(text, Some(level)).visual_runs(0..text.len());
            for range in ranges {
                let (mut direction, mut parts) = (Direction::LeftToRight, by_font(&text[range.clone()], is_bold));
                if levels[range.start].is_rtl() {
                    direction = Direction::RightToLeft;
                    parts.reverse();
                }
                runs.extend(parts.into_iter().map(|(font, text)| self.shape(font, text, direction)));
            }
        }
        TextLine(runs)
    }

    fn shape(&mut self, font: &'static Font, text: String, direction: Direction) -> Run {
        let mut buffer = UnicodeBuffer::new();
        buffer.push_str(&text);
        buffer.set_direction(direction);
        buffer.guess_segment_properties();
        let script = buffer.script();
        let new_plan = || ShapePlan::new(&font.face, direction, Some(script), None, &[]);
        let plan = self.plans.entry((&font.name, script, direction)).or_insert_with(new_plan);
        let shaped = rustybuzz::shape_with_plan(&font.face, plan, buffer);

        let starts: BTreeSet<usize> = shaped.glyph_infos().iter().map(|info| info.cluster as usize).collect();
        let glyphs = shaped.glyph_infos().iter().zip(shaped.glyph_positions()).map(|(info, position)| {
            let start = info.cluster as usize;
            Glyph {
                id: info.glyph_id as u16,
                advance: font.em(position.x_advance),
                offset: (font.em(position.x_offset), font.em(position.y_offset)),
                cluster: start..starts.range(start + 1..).next().copied().unwrap_or(text.len()),
            }
        });
        Run { font, glyphs: glyphs.collect(), text }
    }
}

/// Splits text where its font or its script changes.
fn by_font(text: &str, is_bold: bool) -> Vec<(&'static Font, String)> {
    let (built_in, mut last_script) = (Font::built_in(is_bold), None);
    let mut parts: Vec<(&'static Font, String)> = Vec::new();
    for letter in text.chars() {
        let script = letter.script();
        let is_neutral = matches!(script, Script::Common | Script::Inherited);
        let is_same_script = is_neutral || last_script.replace(script).is_none_or(|last| last == script);
        let font = match parts.last().map(|(font, _)| *font) {
            Some(last) if is_invisible(letter) || (script == Script::Inherited && last.has(letter)) => last,
            _ if built_in.has(letter) || is_invisible(letter) => built_in,
            Some(last) if is_same_script && last.has(letter) => last,
            _ => Font::installed(letter).unwrap_or(built_in),
        };
        match parts.last_mut() {
            Some((last, part)) if std::ptr::eq(*last, font) && is_same_script => part.push(letter),
            _ => parts.push((font, letter.to_string())),
        }
    }
    parts
}

/// Joiners, direction marks and variation selectors affect their neighbours and need no glyph.
fn is_invisible(letter: char) -> bool {
    matches!(u32::from(letter), 0x61c | 0x200b..=0x200f | 0x202a..=0x202e | 0x2060..=0x206f | 0xfe00..=0xfe0f | 0xfeff | 0xe0100..=0xe01ef)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(lines: &[TextLine]) -> Vec<String> {
        lines.iter().map(|line| line.0.iter().map(|run| run.text.as_str()).collect()).collect()
    }

    #[test]
    fn wrapping_keeps_every_character_within_the_width() {
        let text = "Donaudampfschifffahrtsgesellschaft Общество Εταιρεία Łódź Việt";
        let lines = Typesetter::default().wrap(text, true, 8.0);
        assert!(lines.iter().all(|line| line.width() <= 8.0));
        assert_eq!(texts(&lines).concat().replace(' ', ""), text.replace(' ', ""));
        assert!(lines.iter().flat_map(|line| &line.0).all(|run| std::ptr::eq(run.font, Font::built_in(true))));
    }

    #[test]
    fn a_character_without_a_font_is_shown_and_reported() {
        let mut typesetter = Typesetter::default();
        assert_eq!(texts(&typesetter.wrap("a\u{50000}b\tc", false, 100.0)), ["a[U+50000]b c"]);
        assert_eq!(typesetter.missing, BTreeSet::from(['\u{50000}']));
    }
}
