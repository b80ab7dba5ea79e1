//! Writes XML elements by path, for e-invoices and PDF metadata.

use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesEnd, BytesStart, BytesText, Event};

/// A path such as `a/b` names nested elements. Attributes belong to the innermost one.
pub struct Xml(Writer<Vec<u8>>);

impl Xml {
    /// A document with an XML declaration.
    pub fn document() -> Xml {
        let mut xml = Xml::fragment();
        xml.write(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)));
        xml
    }

    pub fn fragment() -> Xml {
        Xml(Writer::new_with_indent(Vec::new(), b' ', 2))
    }

    pub fn group(&mut self, path: &str, children: impl FnOnce(&mut Xml)) {
        self.group_with(path, &[], children);
    }

    pub fn group_with(&mut self, path: &str, attributes: &[(&str, &str)], children: impl FnOnce(&mut Xml)) {
        self.open(path, attributes);
        children(self);
        self.close(path);
    }

    pub fn text(&mut self, path: &str, text: &str) {
        self.text_with(path, &[], text);
    }

    /// Writes nothing for a blank text, because EN 16931 validators report empty elements.
    pub fn text_with(&mut self, path: &str, attributes: &[(&str, &str)], text: &str) {
        if text.trim().is_empty() {
            return;
        }
        let is_illegal =
            |letter: char| (letter.is_control() && letter != '\n') || matches!(letter, '\u{fffe}' | '\u{ffff}');
        self.open(path, attributes);
        self.write(Event::Text(BytesText::new(&text.replace(is_illegal, "\u{fffd}"))));
        self.close(path);
    }

    pub fn finish(self) -> Vec<u8> {
        let mut bytes = self.0.into_inner();
        bytes.push(b'\n');
        bytes
    }

    fn open(&mut self, path: &str, attributes: &[(&str, &str)]) {
        let mut names = path.split('/').peekable();
        while let Some(name) = names.next() {
            let attributes = if names.peek().is_none() { attributes } else { &[] };
            self.write(Event::Start(BytesStart::new(name).with_attributes(attributes.iter().copied())));
        }
    }

    fn close(&mut self, path: &str) {
        path.rsplit('/').for_each(|name| self.write(Event::End(BytesEnd::new(name))));
    }

    fn write(&mut self, event: Event<'_>) {
        self.0.write_event(event).expect("writing to memory cannot fail");
    }
}
