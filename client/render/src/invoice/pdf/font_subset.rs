//! Draws glyphs, and embeds the part of a font that was drawn.

use std::collections::BTreeMap;

use pdf_writer::types::{CidFontType, FontFlags, SystemInfo, UnicodeCmap};
use pdf_writer::{Content, Filter, Finish as _, Name, Pdf, Rect, Ref, Str, TextStr};
use reckoner_sdk::error::Error;
use rustybuzz::ttf_parser::{RawFace, Tag};
use subsetter::GlyphRemapper;

use super::fonts::Font;
use super::stream::deflate;
use super::text::{Glyph, Run};

const IDENTITY: SystemInfo<'_> = SystemInfo { registry: Str(b"Adobe"), ordering: Str(b"Identity"), supplement: 0 };

/// PDF measures glyphs in thousandths of the font size.
const UNITS: f32 = 1000.0;

pub struct FontSubset {
    pub font: &'static Font,
    /// Its name in page resources.
    pub key: String,
    glyphs: GlyphRemapper,
    /// The text of each glyph of the subset, for search and copying.
    texts: BTreeMap<u16, String>,
}

impl FontSubset {
    pub fn new(font: &'static Font, number: usize) -> FontSubset {
        FontSubset { font, key: format!("F{number}"), glyphs: GlyphRemapper::new(), texts: BTreeMap::new() }
    }

    /// Draws a run at the current text position.
    pub fn draw(&mut self, page: &mut Content, run: &Run, size: f32) {
        page.set_font(Name(self.key.as_bytes()), size);
        let (mut start, mut end) = (0, 0);
        for cluster in run.glyphs.chunk_by(|one, other| one.cluster == other.cluster) {
            let text = &run.text[cluster[0].cluster.clone()];
            if !self.map_to_text(cluster, text) {
                self.show(page, &run.glyphs[start..end], size);
                page.begin_marked_content_with_properties(Name(b"Span")).properties().actual_text(TextStr(text));
                self.show(page, cluster, size);
                page.end_marked_content();
                start = end + cluster.len();
            }
            end += cluster.len();
        }
        self.show(page, &run.glyphs[start..], size);
    }

    /// Records the text of a cluster. False if it has several glyphs, or if its glyph already stands for another text.
    fn map_to_text(&mut self, cluster: &[Glyph], text: &str) -> bool {
        let [glyph] = cluster else { return false };
        let text = if text == "\u{a0}" { " " } else { text };
        glyph.advance > 0.0 && self.texts.entry(self.glyphs.remap(glyph.id)).or_insert_with(|| text.to_owned()) == text
    }

    fn show(&mut self, page: &mut Content, glyphs: &[Glyph], size: f32) {
        let font = self.font;
        let kerning = |glyph: &Glyph| font.width(glyph.id) - glyph.advance + glyph.offset.0;
        for level in glyphs.chunk_by(|one, other| one.offset.1 == other.offset.1) {
            let mut operation = page.set_rise(level[0].offset.1 * size).show_positioned();
            let mut items = operation.items();
            for part in level.chunk_by(|one, other| kerning(one) == 0.0 && other.offset.0 == 0.0) {
                let codes: Vec<u8> = part.iter().flat_map(|glyph| self.glyphs.remap(glyph.id).to_be_bytes()).collect();
                let (before, after) = (-part[0].offset.0, kerning(&part[part.len() - 1]));
                items.adjust((before * UNITS).round()).show(Str(&codes)).adjust((after * UNITS).round());
            }
        }
    }

    /// Writes the font's objects, and returns the one that pages refer to.
    pub fn embed(&self, pdf: &mut Pdf, ids: &mut Ref) -> Result<Ref, Error> {
        let font = self.font;
        let subset = subsetter::subset(font.data, font.index, &self.glyphs).map_err(|error| {
            Error::invalid(format!("cannot embed the font {} in a PDF: {error}; uninstall that font", font.name))
        })?;
        let cff = RawFace::parse(&subset, 0).ok().and_then(|face| face.table(Tag::from_bytes(b"CFF ")));
        let [root, descendant, descriptor, program, unicode] = [(); 5].map(|()| ids.bump());

        // The name of a subset starts with six capital letters that distinguish it from other subsets.
        let tag: String =
            blake3::hash(&subset).as_bytes()[..6].iter().map(|byte| char::from(b'A' + byte % 26)).collect();
        let name = format!("{tag}+{}", font.name);
        let name = Name(name.as_bytes());
        pdf.type0_font(root)
            .base_font(name)
            .encoding_predefined(Name(b"Identity-H"))
            .descendant_font(descendant)
            .to_unicode(unicode);

        let mut cid = pdf.cid_font(descendant);
        cid.base_font(name).system_info(IDENTITY).font_descriptor(descriptor);
        cid.widths().consecutive(0, self.glyphs.remapped_gids().map(|glyph| font.width(glyph) * UNITS));
        match cff {
            Some(_) => cid.subtype(CidFontType::Type0),
            None => cid.subtype(CidFontType::Type2).cid_to_gid_map_predefined(Name(b"Identity")),
        };
        cid.finish();

        let (face, bounds, units) = (&font.face, font.face.global_bounding_box(), |own: i16| font.em(own) * UNITS);
        pdf.font_descriptor(descriptor)
            .name(name)
            .flags(FontFlags::SYMBOLIC)
            .bbox(Rect::new(units(bounds.x_min), units(bounds.y_min), units(bounds.x_max), units(bounds.y_max)))
            .italic_angle(face.italic_angle())
            .ascent(units(face.ascender()))
            .descent(units(face.descender()))
            .cap_height(units(face.capital_height().unwrap_or(face.ascender())))
            .stem_v(f32::from(face.weight().to_number()) / 5.0)
            .pair(Name(if cff.is_some() { b"FontFile3" } else { b"FontFile2" }), program);

        let compressed = deflate(cff.unwrap_or(&subset));
        let mut stream = pdf.stream(program, &compressed);
        stream.filter(Filter::FlateDecode);
        match cff {
            Some(_) => stream.pair(Name(b"Subtype"), Name(b"CIDFontType0C")),
            None => stream.pair(Name(b"Length1"), subset.len() as i32),
        };
        stream.finish();

        let mut map = UnicodeCmap::new(Name(b"Text"), IDENTITY);
        self.texts.iter().for_each(|(glyph, text)| map.pair_with_multiple(*glyph, text.chars()));
        pdf.stream(unicode, &deflate(&map.finish())).filter(Filter::FlateDecode);
        Ok(root)
    }
}
