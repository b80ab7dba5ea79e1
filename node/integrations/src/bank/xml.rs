//! Reads untrusted XML within limits, and finds elements by their local names. Schemas are not checked.

use std::collections::BTreeSet;

use roxmltree::{Error, Node, ParsingOptions};

use super::values::cut;

/// A file of 50,000 debits, or the statement that names each of them, fits with room to spare.
const FILE_BYTES_MAX: usize = 128 << 20;

/// Elements and texts, including indentation. Each takes about 80 bytes.
const NODES_MAX: u32 = 10_000_000;

/// A tag with the text after it. The longest text of these messages has 2,048 characters.
const TAG_BYTES_MAX: usize = 16 << 10;

/// The parser compares all attributes of a tag with each other, and copies all prefixes for each declaration.
const EQUALS_SIGNS_MAX: usize = 512;
const PREFIXES_MAX: usize = 32;

/// Paths are local names joined by `/`.
#[derive(Clone, Copy)]
pub struct Element<'a>(Node<'a, 'a>);

/// A whole file.
pub struct Document<'a>(roxmltree::Document<'a>);

impl<'a> Element<'a> {
    /// The element's own text, trimmed.
    pub fn content(self) -> &'a str {
        self.untrimmed().trim()
    }

    /// The same with the spaces at its ends. A text that a comment interrupts counts as absent.
    pub fn untrimmed(self) -> &'a str {
        let mut texts = self.0.children().filter(Node::is_text);
        texts.next().filter(|_| texts.next().is_none()).and_then(|text| text.text()).unwrap_or_default()
    }

    pub fn currency(self) -> Option<&'a str> {
        self.0.attribute("Ccy")
    }

    /// All elements at `path`, in the order of the file.
    pub fn all(self, path: &str) -> Vec<Element<'a>> {
        path.split('/').fold(vec![self], |parents, name| parents.iter().flat_map(|parent| parent.named(name)).collect())
    }

    /// The first element at `path`.
    pub fn first(self, path: &str) -> Option<Element<'a>> {
        match path.split_once('/') {
            Some((name, rest)) => self.named(name).find_map(|child| child.first(rest)),
            None => self.named(path).next(),
        }
    }

    /// The text of the first element at `path`, unless it is empty.
    pub fn text(self, path: &str) -> Option<&'a str> {
        self.first(path).map(Element::content).filter(|text| !text.is_empty())
    }

    /// The text at `path`, or a sentence that says that it is missing.
    pub fn required(self, path: &str) -> Result<&'a str, String> {
        self.text(path).ok_or_else(|| format!("the element `{}` has no `{path}`", self.0.tag_name().name()))
    }

    fn named(self, name: &str) -> impl Iterator<Item = Element<'a>> {
        self.0.children().filter(move |child| child.tag_name().name() == name).map(Element)
    }
}

impl<'a> Document<'a> {
    /// # Errors
    /// The text is not well-formed XML, has a DOCTYPE, or passes a limit.
    pub fn read(xml: &'a str) -> Result<Self, String> {
        check_limits(xml)?;
        let options = ParsingOptions { nodes_limit: NODES_MAX, ..ParsingOptions::default() };
        roxmltree::Document::parse_with_options(xml.trim_start(), options).map(Document).map_err(|error| match error {
            Error::DtdDetected => "the file contains a DOCTYPE declaration, which is not allowed in bank files".into(),
            Error::NodesLimitReached => format!("the file has more than {NODES_MAX} elements and texts"),
            error => format!("the file is not well-formed XML ({})", cut(&error.to_string(), 200)),
        })
    }

    pub fn root(&self) -> Element<'_> {
        Element(self.0.root_element())
    }

    /// The message that the root's namespace names, such as `camt.053.001.08`. Empty without a namespace.
    pub fn message(&self) -> &str {
        let namespace = self.0.root_element().tag_name().namespace();
        namespace.unwrap_or_default().trim_start_matches("urn:iso:std:iso:20022:tech:xsd:")
    }

    /// Names the message for a refusal.
    pub fn description(&self) -> String {
        let root = self.0.root_element();
        match self.message() {
            "" => format!("a `{}`", cut(root.first_element_child().unwrap_or(root).tag_name().name(), 40)),
            message => format!("a `{}`", cut(message, 80)),
        }
    }
}

fn check_limits(xml: &str) -> Result<(), String> {
    let prefixes = || BTreeSet::from_iter(xml.split("xmlns:").skip(1).map(|rest| rest.split('=').next()));
    if xml.len() > FILE_BYTES_MAX {
        Err(format!("the file has {} bytes, but the limit is {FILE_BYTES_MAX}", xml.len()))
    } else if xml.split('<').any(|tag| tag.len() > TAG_BYTES_MAX || tag.matches('=').count() > EQUALS_SIGNS_MAX) {
        Err(format!("the file has a tag or a text with over {TAG_BYTES_MAX} bytes or {EQUALS_SIGNS_MAX} equals signs"))
    } else if prefixes().len() > PREFIXES_MAX {
        Err(format!("the file declares more than {PREFIXES_MAX} namespace prefixes"))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_entities_and_byte_order_marks_are_read() {
        let xml = "\u{feff}<?xml version='1.0'?>\n<n:a xmlns:n='m'> <n:e/><b>x &amp; &#xFC;<![CDATA[<]]></b></n:a>";
        let document = Document::read(xml).unwrap();
        assert_eq!((document.message(), document.root().text("b")), ("m", Some("x & ü<")));
    }

    #[test]
    fn hostile_files_are_refused() {
        for (xml, why) in [
            ("<!DOCTYPE a [<!ENTITY e SYSTEM 'file:///x'>]><a>&e;</a>".into(), "DOCTYPE"),
            ("<a>&e;</a>".into(), "unknown entity"),
            ("<a>".repeat(1_000_000), "well-formed"),
            (format!("<a>{}</a>", "x".repeat(5 << 20)), "a tag or a text"),
            (format!("<a {}/>", "b='' ".repeat(1_000)), "a tag or a text"),
            ((0..100).map(|number| format!("<a xmlns:n{number}='m'>")).collect(), "namespace prefixes"),
            ("<a><b></a>".into(), "well-formed"),
            ("<a><b/>".into(), "well-formed"),
            ("<a/><a/>".into(), "well-formed"),
            (String::new(), "well-formed"),
        ] {
            let refusal = Document::read(&xml).err().unwrap();
            assert!(refusal.contains(why), "{refusal}");
        }
    }
}
