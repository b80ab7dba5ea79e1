//! Finds no-break spaces and other invisible characters in YAML and TOML. They come with text that is copied from a web
//! page or a word processor, and the parsers take them for letters. In quotes and comments they are harmless.

use std::ops::Range;
use std::sync::Arc;

use crate::source::finding::{Finding, Source};

/// Rejects an invisible character outside quotes, unless it stands between the words of a text.
pub(crate) fn check_yaml(source: &Arc<Source>) -> Result<(), Finding> {
    let text = source.text.as_str();
    if text.is_ascii() || !text.contains(is_invisible) {
        return Ok(());
    }
    let (mut at, mut depth, mut parent_column) = (start_of(text), 0_usize, 0);
    while let Some(letter) = text[at..].chars().next() {
        let rest = &text[at..];
        let is_indicator = matches!(letter, '-' | '?') && is_separator(rest.as_bytes().get(1));
        at += match letter {
            '#' => line_length(rest),
            '"' | '\'' => quoted_length(rest),
            '[' | '{' | ']' | '}' => {
                depth = if matches!(letter, '[' | '{') { depth + 1 } else { depth.saturating_sub(1) };
                1
            }
            ' ' | '\t' | '\r' | '\n' | ',' | ':' => 1,
            _ if is_indicator => {
                parent_column = if depth == 0 { column_of(text, at) } else { 0 };
                1
            }
            _ => {
                let length = plain_length(rest, depth > 0);
                let (token, is_key) = (rest[..length].trim_ascii_end(), rest[length..].starts_with(':'));
                if let Some(span) = misplaced(token, is_key) {
                    return Err(finding(source, at + span.start..at + span.end));
                }
                if is_key && depth == 0 {
                    parent_column = column_of(text, at);
                }
                if matches!(letter, '|' | '>') && depth == 0 { block_length(rest, parent_column) } else { length }
            }
        };
    }
    Ok(())
}

/// The first invisible character outside strings and comments, where TOML allows none.
pub fn find_in_toml(source: &Arc<Source>) -> Option<Finding> {
    let (text, mut at) = (source.text.as_str(), start_of(&source.text));
    loop {
        let letter = text[at..].chars().next()?;
        at += match letter {
            '#' => line_length(&text[at..]),
            '"' | '\'' => quoted_length(&text[at..]),
            _ if is_invisible(letter) => return Some(finding(source, at..at + letter.len_utf8())),
            _ => letter.len_utf8(),
        };
    }
}

fn finding(source: &Arc<Source>, span: Range<usize>) -> Finding {
    let letter = source.text[span.clone()].chars().next().unwrap_or_default();
    let (name, fix) = match letter {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", "replace it with an ordinary space or delete it"),
        _ if letter.is_whitespace() => ("a special space", "replace it with an ordinary space or delete it"),
        '\u{200b}' => ("a zero-width space", "delete it"),
        _ => ("an invisible character", "delete it"),
    };
    Finding::error(source, Some(span), format!("{name} (U+{:04X}) stands outside quotes", u32::from(letter)))
        .with_help(format!("{fix}; if it belongs to a text, put the text in quotes"))
}

fn is_invisible(letter: char) -> bool {
    !letter.is_ascii() && letter.is_whitespace()
        || matches!(letter, '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}')
        || matches!(letter, '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{feff}')
}

/// The first invisible character of an unquoted scalar that is not part of its text.
fn misplaced(token: &str, is_key: bool) -> Option<Range<usize>> {
    let is_number =
        token.chars().all(|letter| is_invisible(letter) || letter.is_ascii_digit() || "+-.,%".contains(letter));
    let is_text = |at: usize, letter: char| {
        let (before, after) = (&token[..at], &token[at + letter.len_utf8()..]);
        let neighbours = [before.chars().next_back(), after.chars().next()];
        if !letter.is_whitespace() {
            // Joiners and direction marks belong to the script or the emoji beside them.
            return neighbours.into_iter().flatten().any(|other| !other.is_ascii() && !is_invisible(other));
        }
        let is_between_words = neighbours.into_iter().all(|other| other.is_some_and(|other| other != ' '));
        let is_syntax =
            before.ends_with(':') || ["-", "?", "---", "|", ">"].contains(&before) || after.starts_with('#');
        is_between_words && !is_syntax && !is_key && !is_number && !after.chars().all(is_invisible)
    };
    let (at, letter) = token.char_indices().find(|(at, letter)| is_invisible(*letter) && !is_text(*at, *letter))?;
    Some(at..at + letter.len_utf8())
}

/// After the byte-order mark.
fn start_of(text: &str) -> usize {
    text.len() - text.strip_prefix('\u{feff}').unwrap_or(text).len()
}

fn is_separator(byte: Option<&u8>) -> bool {
    byte.is_none_or(u8::is_ascii_whitespace)
}

/// The search is bounded, because a whole document can stand on one line.
fn column_of(text: &str, at: usize) -> usize {
    text.as_bytes()[..at].iter().rev().take(1_024).take_while(|byte| **byte != b'\n').count()
}

fn line_length(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

/// Up to and including the closing quote. A doubled quote reads as two strings.
fn quoted_length(text: &str) -> usize {
    let (bytes, mut at) = (text.as_bytes(), 1);
    while at < bytes.len() && bytes[at] != bytes[0] {
        at += if bytes[at] == b'\\' && bytes[0] == b'"' { 2 } else { 1 };
    }
    bytes.len().min(at + 1)
}

/// The length of an unquoted scalar within its line. An anchor, a tag or `---` ends at a space.
fn plain_length(text: &str, is_in_flow: bool) -> usize {
    let (bytes, is_word) = (text.as_bytes(), text.starts_with(['&', '!']) || text.starts_with("--- "));
    let ends = |at: &usize| match bytes[*at] {
        b'\n' => true,
        b' ' | b'\t' => is_word || bytes.get(at + 1) == Some(&b'#'),
        b':' => is_separator(bytes.get(at + 1)),
        b',' | b'[' | b']' | b'{' | b'}' => is_in_flow,
        _ => false,
    };
    (1..bytes.len()).find(ends).unwrap_or(bytes.len())
}

/// The header of a block scalar, and the lines that are indented further than its key.
fn block_length(text: &str, parent_column: usize) -> usize {
    let is_inside =
        |line: &&str| line.trim_ascii().is_empty() || line.len() - line.trim_start_matches(' ').len() > parent_column;
    let mut lines = text.split_inclusive('\n');
    lines.next().into_iter().chain(lines.take_while(is_inside)).map(str::len).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::yaml::tree::parse;

    const SPACES: [char; 5] = ['\u{a0}', '\u{202f}', '\u{2003}', '\u{3000}', '\u{2028}'];
    const WITHOUT_WIDTH: [char; 5] = ['\u{200b}', '\u{feff}', '\u{ad}', '\u{200e}', '\u{2060}'];

    /// `~` stands for the invisible character.
    fn source(text: &str, letter: char) -> Arc<Source> {
        Arc::new(Source { name: "file".to_owned(), text: text.replace('~', &letter.to_string()) })
    }

    fn assert_named(finding: Option<Finding>, text: &str, letter: char) {
        let finding = finding.unwrap_or_else(|| panic!("{text:?} is accepted with {letter:?}"));
        let before = &text[..text.find('~').unwrap()];
        let position = (before.split('\n').count(), before.rsplit('\n').next().unwrap().chars().count() + 1);
        assert_eq!(finding.line_and_column(), Some(position), "{text:?}");
        assert!(finding.message.contains(&format!("U+{:04X}", u32::from(letter))), "{text:?}: {finding}");
    }

    #[test]
    fn an_invisible_character_in_yaml_syntax_is_named() {
        for text in [
            "a:\n~~b: 1",
            "a:\n  b: 1\n ~c: 2",
            "a:~1",
            "a: ~1",
            "a~: 1",
            "a~b: 1",
            "ü: 1~\r\nb: 2",
            "a: 1~000.5",
            "a: b~~",
            "a: b~# comment",
            "a: \"b\"~",
            "a:~\"b\"",
            "a:\n-~b",
            "a: {b: 1,~c: 2}",
            "a: {b:~c}",
            "a: [b~, c]",
            "a: 1\n~\nb: 2",
            "a: 1\n---~\nb: 2",
            "a: it's\nb: c~",
            "- a: |\n    b\n  c: ~1",
            "a: |~\n  b",
        ] {
            for letter in SPACES.into_iter().chain(WITHOUT_WIDTH) {
                assert_named(parse(&source(text, letter)).err(), text, letter);
            }
        }
        WITHOUT_WIDTH
            .into_iter()
            .for_each(|letter| assert_named(parse(&source("a: b~c", letter)).err(), "a: b~c", letter));
    }

    #[test]
    fn an_invisible_character_in_a_text_stays() {
        for text in [
            "a: \"~b\\\"~\"",
            "a: 'it''s~'",
            "a: &x \"b\n  ~c\"",
            "--- {\"a~\":\"~b\"}",
            "a: 1 #~b~\n#~",
            "- a: >-\n    ~b:~c\n\n    ~\n  d: 1",
        ] {
            for letter in SPACES.into_iter().chain(WITHOUT_WIDTH).filter(|letter| *letter != '\u{feff}') {
                assert!(check_yaml(&source(text, letter)).is_ok(), "{text:?} with {letter:?}");
            }
        }
        for (value, letter) in [("Example~Ltd", '\u{a0}'), ("75008~Paris,~France", '\u{a0}'), ("می~خواهم", '\u{200c}')]
        {
            let nodes = parse(&source(&format!("\u{feff}a: {value}"), letter)).unwrap();
            assert_eq!(nodes[0].get("a").unwrap().text(), Some(&*value.replace('~', &letter.to_string())));
        }
    }

    #[test]
    fn an_invisible_character_in_toml_syntax_is_named() {
        for letter in SPACES.into_iter().chain(WITHOUT_WIDTH) {
            for text in ["a~= 1", "a = 'b\\'\n~c = 1", "# it's\na = \"b\"~", "a = 1~000"] {
                assert_named(find_in_toml(&source(text, letter)), text, letter);
            }
            assert!(find_in_toml(&source("a = \"~\" #~\nb = '~'", letter)).is_none());
        }
    }
}
