//! Email templates: one file for each language, with one section for each kind of email.

use std::collections::BTreeMap;
use std::path::Path;

use reckoner_files::input::Input;

const BUILT_IN: [(&str, &str); 4] = [
    ("de", include_str!("templates/de.txt")),
    ("en", include_str!("templates/en.txt")),
    ("es", include_str!("templates/es.txt")),
    ("fr", include_str!("templates/fr.txt")),
];

const KINDS: [&str; 7] =
    ["invoice", "credit_note", "receipt", "refund", "payment_failed", "authentication_required", "reminder"];

const PLACEHOLDERS: [&str; 9] =
    ["name", "seller", "number", "amount", "due", "invoices", "instructions", "link", "level"];

const FALLBACK_LANGUAGE: &str = "en";

/// The text of one kind of email in one language. Without a subject, that email is not sent.
#[derive(Clone, Debug, Default)]
pub struct Template {
    subject: String,
    body: String,
}

/// All templates, by language and section.
#[derive(Clone, Debug, Default)]
pub struct Templates(BTreeMap<(String, String), Template>);

impl Templates {
    /// The built-in templates, replaced section by section by the `.txt` files of a folder.
    ///
    /// # Errors
    /// The file and line that is wrong, and what to write instead.
    pub fn read(folder: Option<&Path>) -> Result<Templates, String> {
        let mut templates = Templates::default();
        BUILT_IN.iter().try_for_each(|(language, text)| templates.add(language, text))?;
        let Some(folder) = folder else { return Ok(templates) };
        let unreadable = |error| format!("cannot read the folder {}: {error}", folder.display());
        for entry in folder.read_dir().map_err(unreadable)? {
            let path = entry.map_err(unreadable)?.path();
            let name = language_tag(&path.file_name().unwrap_or_default().to_string_lossy());
            let Some(language) = name.strip_suffix(".txt").filter(|own| !own.starts_with('.')) else { continue };
            let text = Input::open(&path).and_then(|input| input.to_text()).map_err(|error| error.to_string())?;
            templates.add(language, &text).map_err(|why| format!("{}: {why}", path.display()))?;
        }
        Ok(templates)
    }

    /// The template for a language such as `de-CH`, else for `de`, else in English. `None` if that email is turned off.
    /// A reminder prefers the section of its dunning level.
    pub fn find(&self, language: &str, kind: &str, level: &str) -> Option<&Template> {
        let language = language_tag(language);
        let languages = [&language, language.split('-').next().unwrap_or_default(), FALLBACK_LANGUAGE];
        let sections = [format!("{kind}.{level}"), kind.to_owned()];
        let mut keys =
            languages.into_iter().flat_map(|own| sections.iter().map(move |section| (own.to_owned(), section.clone())));
        keys.find_map(|key| self.0.get(&key)).filter(|template| !template.subject.is_empty())
    }

    fn add(&mut self, language: &str, text: &str) -> Result<(), String> {
        let (text, mut current) = (text.trim_start_matches('\u{feff}').replace("\r\n", "\n"), None::<&mut Template>);
        for (number, line) in (1..).zip(text.split(['\n', '\r']).map(str::trim_end)) {
            let wrong = |why: String| Err(format!("line {number}: {why}"));
            if let Some(name) = placeholders_in(line).find(|name| !PLACEHOLDERS.contains(name)) {
                return wrong(format!("{{{name:.40}}} is not a placeholder; use one of {}", PLACEHOLDERS.join(", ")));
            }
            if let Some(section) = line.trim_start().strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
                if !KINDS.contains(&section) && !section.starts_with("reminder.") {
                    return wrong(format!(
                        "[{section:.40}] is not a section; use reminder.LEVEL or one of {}",
                        KINDS.join(", ")
                    ));
                }
                let template = self.0.entry((language.to_owned(), section.to_owned())).or_default();
                *template = Template::default();
                current = Some(template);
                continue;
            }
            match (current.as_deref_mut(), line.trim_start().strip_prefix("Subject:").map(str::trim)) {
                (Some(template), _) if !template.subject.is_empty() => template.body += &format!("{line}\n"),
                _ if line.is_empty() => (),
                (Some(template), Some(subject)) if !subject.is_empty() => subject.clone_into(&mut template.subject),
                (Some(_), _) => {
                    return wrong("a section must begin with a line such as: Subject: Your invoice".to_owned());
                }
                (None, _) => return wrong("the file must begin with a section, such as [invoice]".to_owned()),
            }
        }
        Ok(())
    }
}

impl Template {
    /// The subject and the text. A paragraph is left out if one of its placeholders has no value. Values are inserted
    /// as they are, even if they look like placeholders.
    pub fn fill(&self, values: &BTreeMap<&str, String>) -> (String, String) {
        let value = |name: &str| values.get(name).map_or("", String::as_str);
        let filled = |text: &str| {
            let mut pieces = text.split('{');
            let first = pieces.next().unwrap_or_default().to_owned();
            pieces.fold(first, |all, piece| match piece.split_once('}') {
                Some((name, rest)) => all + value(name) + rest,
                None => all + "{" + piece,
            })
        };
        let paragraphs = self.body.split("\n\n").map(|own| own.trim_matches('\n'));
        let complete =
            paragraphs.filter(|own| !own.is_empty() && placeholders_in(own).all(|name| !value(name).is_empty()));
        (filled(&self.subject), complete.map(filled).collect::<Vec<_>>().join("\n\n") + "\n")
    }
}

fn placeholders_in(text: &str) -> impl Iterator<Item = &str> {
    text.split('{').skip(1).filter_map(|piece| Some(piece.split_once('}')?.0))
}

fn language_tag(language: &str) -> String {
    language.to_ascii_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(language: &str, text: &str) -> Result<Templates, String> {
        let mut templates = Templates::read(None)?;
        templates.add(language, text).map(|()| templates)
    }

    #[test]
    fn every_built_in_language_has_every_kind() {
        assert_eq!(Templates::read(None).unwrap().0.len(), BUILT_IN.len() * KINDS.len());
    }

    #[test]
    fn the_most_specific_template_is_chosen() {
        let text = "\u{feff}[reminder.last]\r\nSubject: Letzte Mahnung\r\n[receipt]\r\n";
        let templates = with("de", text).unwrap();
        let subject = |language, kind, level| templates.find(language, kind, level).map(|own| own.subject.as_str());
        assert_eq!(subject("de_CH", "reminder", "last"), Some("Letzte Mahnung"));
        assert_eq!(subject("DE", "reminder", "first"), Some("Zahlungserinnerung: {amount} überfällig"));
        assert_eq!(subject("ja", "reminder", "last"), Some("Payment reminder: {amount} overdue"));
        assert_eq!(subject("de", "receipt", ""), None);
    }

    #[test]
    fn values_stay_text_and_incomplete_paragraphs_are_left_out() {
        let templates = with("en", "[invoice]\nSubject: For {name}\n\nHi {name} :-{\n\nPay at\n{link}\n\nBye").unwrap();
        let values = BTreeMap::from([("name", "{amount}".to_owned()), ("amount", "5".to_owned())]);
        let (subject, text) = templates.find("", "invoice", "").unwrap().fill(&values);
        assert_eq!((&*subject, &*text), ("For {amount}", "Hi {amount} :-{\n\nBye\n"));
    }

    #[test]
    fn mistakes_name_their_line() {
        for (text, why) in [
            ("[invoice]\nSubject: {nmae}", "line 2: {nmae} is not a placeholder"),
            ("[invoices]", "line 1: [invoices] is not a section"),
            ("[invoice]\n\nHello", "line 3: a section must begin"),
            ("Subject: x", "line 1: the file must begin"),
        ] {
            assert!(with("en", text).unwrap_err().starts_with(why), "{text}");
        }
    }
}
