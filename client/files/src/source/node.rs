//! The syntax tree of a document, in which each node has its position in the text.

use std::ops::Range;

use reckoner_core::base::problem::PathPart;

/// A node of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Bytes in the source's text; empty or short for blocks, whose end the parser does not tell.
    pub span: Range<usize>,
    pub kind: Kind,
}

/// What a node is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `~` or `null`: somebody means that there is no value.
    Null,
    /// Nothing is written: somebody may have forgotten the value.
    Blank,
    /// A scalar without quotes, exactly as it is written.
    Plain(String),
    /// A quoted or block scalar, decoded.
    Quoted(String),
    List(Vec<Node>),
    /// In the order written; keys are unique.
    Map(Vec<(Node, Node)>),
}

impl Node {
    /// The text of a scalar.
    pub fn text(&self) -> Option<&str> {
        match &self.kind {
            Kind::Plain(text) | Kind::Quoted(text) => Some(text),
            Kind::Null | Kind::Blank | Kind::List(_) | Kind::Map(_) => None,
        }
    }

    /// The value under a key of a map.
    pub fn get(&self, key: &str) -> Option<&Node> {
        self.entry(key).map(|(_, value)| value)
    }

    /// The same map without a key.
    pub fn without(&self, key: &str) -> Node {
        let Kind::Map(entries) = &self.kind else { return self.clone() };
        let rest = entries.iter().filter(|(name, _)| name.text() != Some(key)).cloned();
        Node { span: self.span.clone(), kind: Kind::Map(rest.collect()) }
    }

    /// The place of the deepest node on a path: of the value, or of the key where the value has no width.
    pub fn span_of(&self, path: &[PathPart]) -> Range<usize> {
        let (mut node, mut location) = (self, self.start());
        for part in path {
            match (part, &node.kind) {
                (PathPart::Key(key), Kind::Map(_)) => {
                    let Some((name, value)) = node.entry(key) else { return location };
                    node = value;
                    location = if value.text().is_some() { value.span.clone() } else { name.span.clone() };
                }
                (PathPart::Index(index), Kind::List(items)) => {
                    let Some(item) = items.get(*index) else { return location };
                    node = item;
                    location = item.start();
                }
                _ => return location,
            }
        }
        location
    }

    /// Where a node begins to be visible: a map at its first key, a list at its first item.
    pub fn start(&self) -> Range<usize> {
        match &self.kind {
            Kind::Map(entries) => entries.first().map_or_else(|| self.span.clone(), |(key, _)| key.span.clone()),
            Kind::List(items) if self.span.is_empty() => items.first().map_or_else(|| self.span.clone(), Node::start),
            Kind::List(_) | Kind::Null | Kind::Blank | Kind::Plain(_) | Kind::Quoted(_) => self.span.clone(),
        }
    }

    fn entry(&self, key: &str) -> Option<&(Node, Node)> {
        let Kind::Map(entries) = &self.kind else { return None };
        entries.iter().find(|(name, _)| name.text() == Some(key))
    }
}
