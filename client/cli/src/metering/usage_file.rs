//! Reads a whole usage file for the commands that rate without a cluster.

use std::cell::LazyCell;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::input::Input;
use reckoner_files::rows::mapper::RowTexts;
use reckoner_files::rows::options::ReadOptions;
use reckoner_files::usage::{Format, Row, UsageReader};
use reckoner_sdk::error::Error;
use reckoner_sdk::ignored_columns::forgotten_attribute;
use reckoner_sdk::record_text::RecordView;
use reckoner_sdk::text_value::is_unique;

use super::problems::{Problems, UNREADABLE};
use crate::advice::{error_without_options, without_options};
use crate::output::Out;

#[derive(Clone, Copy)]
pub struct UsageFile<'a> {
    pub input: &'a Input,
    pub format: Option<Format>,
    pub options: &'a ReadOptions,
    /// Replaces the advice to use an option, if the command's options do not apply to this file.
    pub next_step: Option<&'a str>,
}

impl UsageFile<'_> {
    /// The records and their lines. Lines that are no records go to `refused`.
    pub fn read<'c>(
        self,
        catalogues: &[&CatalogueDocument],
        calendar_of: &dyn Fn(&AccountId) -> &'c Calendar,
        refused: &mut Problems,
        out: &Out,
    ) -> Result<(Vec<u64>, Vec<UsageRecord>), Error> {
        let UsageFile { input, format, options, next_step } = self;
        let advise =
            |message: &str| next_step.map_or_else(|| message.to_owned(), |next| without_options(message, next));
        input.notes.iter().for_each(|note| out.warn(note));
        let failed = |error: Error| next_step.into_iter().fold(error, error_without_options);
        let mut reader = UsageReader::with_options(input, format, options).map_err(failed)?;
        let attributes = catalogues.iter().flat_map(|own| &own.meters).flat_map(|meter| &meter.attributes);
        match forgotten_attribute(reader.left_out(), attributes.map(String::as_str)) {
            Some(why) if options.columns.is_empty() => {
                return Err(Error::invalid(format!("{}: {}", input.name, advise(&why))));
            }
            why => why.iter().for_each(|why| out.warn(why)),
        }

        // A text without a meter is kept, so that the record is rejected for the missing meter.
        let compiled =
            LazyCell::new(|| Vec::from_iter(catalogues.iter().filter_map(|own| Catalogue::compile(own).ok())));
        let takes_text = |own: &RecordView<'_>| {
            let names = [own.service, own.usage_type, own.operation, own.region];
            compiled.iter().any(|catalogue| is_unique(catalogue, names) != Some(false))
        };
        let counts_ids = |view: &RecordView<'_>| {
            let names = [view.service, view.usage_type, view.operation, view.region];
            compiled.iter().find_map(|catalogue| is_unique(catalogue, names)) == Some(true)
        };
        let parse = |written: RowTexts<'_>| {
            let row = written.view()?;
            let (exact_id, mut view) = (row.exact_id, row.resolve(takes_text)?);
            if let Some(id) = exact_id.filter(|_| counts_ids(&view)) {
                (view.values.quantity, view.values.excess[0]) = (id, Default::default());
            }
            view.days.place(calendar_of(&view.account), &mut view.values)?;
            Ok::<_, Refusal>(view.to_record())
        };

        let mut rows = (Vec::new(), Vec::new());
        while let Some(row) = reader.read_texts(|written| parse(written).map_err(|refusal| refusal.detail)) {
            match row? {
                Row { line, record: Ok(record) } => rows.extend([(line, record)]),
                Row { line, record: Err(detail) } => refused.add(line, UNREADABLE, &advise(&detail)),
            }
        }
        reader.check_mapping()?;
        reader.notes().iter().for_each(|note| out.say(&advise(note)));
        Ok(rows)
    }
}
