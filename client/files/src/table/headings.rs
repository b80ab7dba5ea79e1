//! Matches the headings of a table with the fields that a command reads.

use csv::StringRecord;
pub use reckoner_sdk::wording::is_alike;
use reckoner_sdk::wording::letters;

/// Headings that a message lists.
const HEADINGS_LISTED: usize = 40;

/// The fields of one kind of table.
pub struct FieldNames<'f> {
    pub known: &'f [&'f str],
    /// The field that a heading stands for without any option.
    pub field_of: &'f dyn Fn(&str) -> Option<String>,
    /// Fields, each with the heading that the user has named for it.
    pub renamed: Vec<(&'f str, &'f str)>,
}

/// The columns of a table, by what they hold.
#[derive(Debug, Default)]
pub struct Headings {
    /// Each field with its column. One column can hold several fields.
    pub fields: Vec<(String, usize)>,
    /// The headings that belong to no field.
    pub ignored: Vec<String>,
}

impl FieldNames<'_> {
    pub fn is_known(&self, heading: &str) -> bool {
        (self.field_of)(heading).is_some() || self.renamed.iter().any(|(_, name)| is_alike(name, heading))
    }

    pub fn match_header(&self, header: &StringRecord) -> Result<Headings, String> {
        let mut headings = Headings::default();
        for (field, name) in &self.renamed {
            if headings.has(field) {
                return Err(format!("the field '{field}' is mapped twice; use --column once for each field"));
            }
            headings.fields.push(((*field).to_owned(), position_of(header, name)?));
        }
        let named = headings.fields.len();
        for (at, heading) in header.iter().enumerate().filter(|(_, heading)| !heading.is_empty()) {
            let chosen = &headings.fields[..named];
            if chosen.iter().any(|(_, own)| *own == at) {
                continue;
            }
            // A column with a field's name gives way to the one that the user has named.
            match (self.field_of)(heading).filter(|field| chosen.iter().all(|(own, _)| own != field)) {
                Some(field) if headings.has(&field) => return Err(appears_twice(&field)),
                Some(field) => headings.fields.push((field, at)),
                None => headings.ignored.push(heading.to_owned()),
            }
        }
        Ok(headings)
    }

    /// Rejects an ignored heading that looks like a misspelt field. Anybody who uses `--column` has read the header.
    pub fn check_spelling(&self, headings: &Headings) -> Result<(), String> {
        let absent = || self.known.iter().filter(|field| self.renamed.is_empty() && !headings.has(field));
        for heading in &headings.ignored {
            if let Some(field) = absent().find(|field| is_typo_of(heading, field)) {
                return Err(format!(
                    "column '{heading}' is not recognised, but looks like '{field}'; rename it, or map it with --column \
                     FIELD=NAME. When --column is used, all unrecognised columns are ignored"
                ));
            }
        }
        Ok(())
    }
}

impl Headings {
    pub fn has(&self, field: &str) -> bool {
        self.fields.iter().any(|(own, _)| own == field)
    }
}

/// Whether a name is at most one typing error away from another.
pub fn is_typo_of(name: &str, other: &str) -> bool {
    let [name, other] = [name, other].map(|text| String::from_iter(letters(text)));
    let length = name.chars().count();
    length > 3 && length.abs_diff(other.chars().count()) <= 1 && strsim::osa_distance(&name, &other) <= 1
}

fn position_of(header: &StringRecord, name: &str) -> Result<usize, String> {
    let is_exact = header.iter().any(|heading| heading == name);
    let mut found = (0..header.len()).filter(|at| &header[*at] == name || (!is_exact && is_alike(&header[*at], name)));
    match (found.next(), found.next()) {
        (Some(at), None) => Ok(at),
        (Some(_), Some(_)) => Err(appears_twice(name)),
        (None, _) => Err(format!("the file has no column '{name}'; its columns are {}", listed(header.iter()))),
    }
}

fn appears_twice(name: &str) -> String {
    format!("column '{name:.80}' appears twice; remove one")
}

/// Names in quotes, shortened for a message.
pub fn listed<'n>(names: impl Iterator<Item = &'n str>) -> String {
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
    let shown = names.iter().take(HEADINGS_LISTED).map(|name| format!("'{:.60}'", name.replace(char::is_control, " ")));
    let more = (names.len() > HEADINGS_LISTED).then(|| format!("and {} more", names.len() - HEADINGS_LISTED));
    if names.is_empty() { "none".to_owned() } else { shown.chain(more).collect::<Vec<_>>().join(", ") }
}
