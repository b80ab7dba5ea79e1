//! Reads untrusted XML into a bounded tree of local names. Schemas are not checked, and a DOCTYPE is refused.

use std::borrow::Cow;

use quick_xml::Reader;
use quick_xml::events::{BytesRef, BytesStart, Event};

use super::values::cut;

/// A file of 50,000 debits, or the statement that names each of them, fits with room to spare.
const FILE_BYTES_MAX: usize = 128 << 20;

/// An element takes about 100 bytes, so the tree stays near 400 MB; 50,000 transactions may have 80 elements each.
const ELEMENTS_MAX: usize = 4_000_000;

/// Bank files nest about 15 deep. The limit also bounds the recursion that drops a tree.
const DEPTH_MAX: usize = 40;

/// The longest text of these messages has 2,048 characters.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// A start tag holds at most a few namespaces.
const TAG_BYTES_MAX: usize = 4 << 10;

/// An element with its text and children. Paths are local names joined by `/`.
#[derive(Default)]
pub struct Element<'a> {
    pub name: &'a str,
    /// The attribute `Ccy`, which is the only one that matters in these messages.
    pub currency: Option<Box<str>>,
    content: Cow<'a, str>,
    children: Vec<Element<'a>>,
}

/// A whole file.
pub struct Document<'a> {
    /// What the root's namespace names, such as `camt.053.001.08`; empty without a namespace.
    pub message: String,
    pub root: Element<'a>,
}

impl<'a> Element<'a> {
    /// The element's own text, trimmed.
    pub fn content(&self) -> &str {
        self.content.trim()
    }

    /// The same with the spaces at its ends.
    pub fn untrimmed(&self) -> &str {
        &self.content
    }

    /// All elements at `path`, in the order of the file.
    pub fn all(&self, path: &str) -> Vec<&Element<'a>> {
        path.split('/').fold(vec![self], |parents, name| {
            parents.into_iter().flat_map(|parent| &parent.children).filter(|child| child.name == name).collect()
        })
    }

    /// The first element at `path`.
    pub fn first(&self, path: &str) -> Option<&Element<'a>> {
        let (name, rest) = path.split_once('/').unwrap_or((path, ""));
        let mut named = self.children.iter().filter(|child| child.name == name);
        if rest.is_empty() { named.next() } else { named.find_map(|child| child.first(rest)) }
    }

    /// The text of the first element at `path`, unless it is empty.
    pub fn text(&self, path: &str) -> Option<&str> {
        self.first(path).map(Element::content).filter(|text| !text.is_empty())
    }

    /// The text at `path`, or a sentence that says that it is missing.
    pub fn required(&self, path: &str) -> Result<&str, String> {
        self.text(path).ok_or_else(|| format!("the element `{}` has no `{path}`", self.name))
    }
}

impl<'a> Document<'a> {
    /// # Errors
    /// The text is not well-formed XML, or passes a limit.
    pub fn read(xml: &'a str) -> Result<Self, String> {
        if xml.len() > FILE_BYTES_MAX {
            return Err(format!("the file has {} bytes, but the limit is {FILE_BYTES_MAX}", xml.len()));
        }
        let xml = xml.trim_start_matches('\u{feff}');
        let mut reader = Reader::from_str(xml);
        reader.config_mut().expand_empty_elements = true;

        // The first open element stands above the root and collects it.
        let mut open = vec![Element::default()];
        let (mut message, mut elements) = (String::new(), 0);
        loop {
            let position = usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX);
            match reader.read_event().map_err(|error| malformed(&format!("at byte {position}, {error}")))? {
                Event::Start(tag) => {
                    elements += 1;
                    check_limits(&tag, open.len(), elements)?;
                    if elements == 1 {
                        message = message_of(&tag)?;
                    }
                    open.push(element_of(&tag, xml.get(position..).unwrap_or_default())?);
                }
                Event::End(_) => close(&mut open),
                Event::Text(text) => append(&mut open, text.into_inner())?,
                Event::CData(text) => append(&mut open, text.into_inner())?,
                Event::GeneralRef(entity) => append(&mut open, resolve(&entity)?)?,
                Event::DocType(_) => {
                    return Err("the file contains a DOCTYPE declaration, which is not allowed in bank files".into());
                }
                Event::Eof => break,
                _ => {}
            }
        }

        match open.as_mut_slice() {
            [top] if top.children.len() == 1 => Ok(Document { message, root: top.children.remove(0) }),
            [_] => Err(malformed("it needs exactly one root element")),
            _ => Err(malformed("it ends inside an element")),
        }
    }

    /// Names the message for a refusal.
    pub fn description(&self) -> String {
        match self.message.as_str() {
            "" => format!("a `{}`", cut(self.root.children.first().unwrap_or(&self.root).name, 40)),
            message => format!("a `{}`", cut(message, 80)),
        }
    }
}

fn malformed(why: &str) -> String {
    format!("the file is not well-formed XML ({})", cut(why, 200))
}

fn check_limits(tag: &BytesStart, depth: usize, elements: usize) -> Result<(), String> {
    if depth > DEPTH_MAX {
        Err(format!("the file nests more than {DEPTH_MAX} elements deep"))
    } else if elements > ELEMENTS_MAX {
        Err(format!("the file has more than {ELEMENTS_MAX} elements"))
    } else if tag.len() > TAG_BYTES_MAX {
        Err(format!("the file has a tag of {} bytes, but the limit is {TAG_BYTES_MAX}", tag.len()))
    } else {
        Ok(())
    }
}

fn attribute(tag: &BytesStart, name: &str) -> Result<Option<String>, String> {
    let found = tag.try_get_attribute(name).map_err(|error| malformed(&error.to_string()))?;
    Ok(found.map(|attribute| attribute.value.into_owned()))
}

fn message_of(root: &BytesStart) -> Result<String, String> {
    let binding = root.name().prefix().map_or("xmlns".into(), |prefix| format!("xmlns:{}", prefix.into_inner()));
    let namespace = attribute(root, &binding)?.unwrap_or_default();
    Ok(namespace.trim_start_matches("urn:iso:std:iso:20022:tech:xsd:").into())
}

/// `source` begins with the tag. The name is borrowed from it, which saves an allocation for each element.
fn element_of<'a>(tag: &BytesStart, source: &'a str) -> Result<Element<'a>, String> {
    let end = 1 + tag.name().into_inner().len();
    let name = source.get(end - tag.local_name().into_inner().len()..end).unwrap_or_default();
    Ok(Element { name, currency: attribute(tag, "Ccy")?.map(Into::into), ..Element::default() })
}

fn close(open: &mut Vec<Element>) {
    if let (Some(mut element), Some(parent)) = (open.pop(), open.last_mut()) {
        element.children.shrink_to_fit();
        parent.children.push(element);
    }
}

fn append<'a>(open: &mut [Element<'a>], text: Cow<'a, str>) -> Result<(), String> {
    // Only leaves have text; what stands between children is indentation.
    let Some(element) = open.last_mut().filter(|element| element.children.is_empty()) else { return Ok(()) };
    if element.content.len() + text.len() > TEXT_BYTES_MAX {
        return Err(format!("the file has a text value longer than {TEXT_BYTES_MAX} bytes"));
    }
    if element.content.is_empty() {
        element.content = text;
    } else {
        element.content.to_mut().push_str(&text);
    }
    Ok(())
}

/// Resolves character references and the five entities that XML itself defines.
fn resolve(entity: &BytesRef) -> Result<Cow<'static, str>, String> {
    let character = match &**entity {
        "lt" => Some('<'),
        "gt" => Some('>'),
        "amp" => Some('&'),
        "apos" => Some('\''),
        "quot" => Some('"'),
        _ => entity.resolve_char_ref().ok().flatten(),
    };
    let unknown = || malformed(&format!("the entity `{}` is unknown", cut(entity, 40)));
    character.map(|character| character.to_string().into()).ok_or_else(unknown)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_entities_and_byte_order_marks_are_read() {
        let xml = "\u{feff}<?xml version='1.0'?>\n<n:a xmlns:n='m'> <n:e/><b>x &amp; &#xFC;<![CDATA[<]]></b></n:a>";
        let document = Document::read(xml).unwrap();
        assert_eq!((&*document.message, document.root.name, document.root.text("b")), ("m", "a", Some("x & ü<")));
    }

    #[test]
    fn hostile_files_are_refused() {
        for (xml, why) in [
            ("<!DOCTYPE a [<!ENTITY e SYSTEM 'file:///x'>]><a>&e;</a>".into(), "DOCTYPE"),
            ("<a>&e;</a>".into(), "entity `e`"),
            ("<a>".repeat(1_000_000), "deep"),
            (format!("<a>{}</a>", "x".repeat(5 << 20)), "a text value longer than"),
            (format!("<a {}/>", "b='' ".repeat(1 << 20)), "a tag of"),
            ("<a><b></a>".into(), "well-formed"),
            ("<a><b/>".into(), "ends inside"),
            ("<a/><a/>".into(), "one root"),
            (String::new(), "one root"),
        ] {
            let refusal = Document::read(&xml).err().unwrap();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
