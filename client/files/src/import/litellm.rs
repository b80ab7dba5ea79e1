//! LiteLLM's `model_prices_and_context_window.json`: an object of models with their prices in USD. Each token price
//! becomes a SKU of the service `llm`, with the kind of token as its usage type and the model as its operation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use reckoner_core::base::money::{RATE_SCALE, Rate};
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::error::Error;
use rust_decimal::Decimal;
use serde_json::value::RawValue;

use super::item::{Item, List, Note, Origin, Pick, Spot, Tier, Treatment, only};
use super::json::{Pairs, decimal, read};
use super::litellm_keys::{self, CACHE_HIT, Fields, KeyKind, PRICES, SCHEDULE};
use crate::input::Input;

/// The entry that documents the format.
const SAMPLE: &str = "sample_spec";
/// Models that a note names.
const MODELS_NAMED: usize = 3;

/// The omitted keys and their models, by reason.
type Omissions<'m> = BTreeMap<String, (BTreeSet<String>, Vec<&'m str>)>;

/// Reads the prices that are in force at the start of `pick.effective`.
pub fn read_lists(files: &[PathBuf], pick: &Pick) -> Result<List, Error> {
    let currency = only(&BTreeSet::from(["USD"]))?;
    if pick.currency.is_some_and(|wanted| wanted != currency) {
        return Err(Error::invalid(
            "LiteLLM's prices are in USD; remove --currency, and convert in the contract instead",
        ));
    }
    let mut list = List::new(currency);
    for path in files {
        let (file, version) = (path.display().to_string(), Input::open(path)?.digest()?.to_hex()[..16].to_owned());
        let mut models = read::<Pairs<Box<RawValue>>>(path)?.0;
        models.retain(|(model, _)| model != SAMPLE);
        let mut omissions = Omissions::new();
        for (model, raw) in &models {
            let (spot, fields) = (Spot::new(&file, model), serde_json::from_str(raw.get()).unwrap_or_default());
            match items_of(&spot, model, fields, pick.effective.start(), &mut omissions) {
                Ok(items) => list.items.extend(items),
                Err(why) => list.notes.push(Note::refused(&spot, format!("model {model}: {why}"))),
            }
        }
        for (why, (keys, models)) in omissions {
            let keys = if keys.is_empty() { String::new() } else { format!(" ({})", Vec::from_iter(keys).join(", ")) };
            let named = models[..models.len().min(MODELS_NAMED)].join(", ");
            let message = format!("{why}{keys}: {} of the models, such as {named}", models.len());
            list.notes.push(Note::new(Treatment::LeftOut, &Spot::new(&file, ""), message));
        }
        list.origins.push(Origin { file, offer: "litellm-model-prices".to_owned(), version, products: models.len() });
    }
    Ok(list)
}

/// The token prices of a model at an instant. An error rejects the whole model.
fn items_of<'m>(
    spot: &Spot,
    model: &'m str,
    mut fields: Fields,
    at: Timestamp,
    omissions: &mut Omissions<'m>,
) -> Result<Vec<Item>, String> {
    let mut omit = |why: &str, key: Option<&str>| {
        let (keys, models) = omissions.entry(why.to_owned()).or_default();
        keys.extend(key.map(str::to_owned));
        models.extend((models.last() != Some(&model)).then_some(model));
    };
    if let Some(next) = apply_schedule(&mut fields, at).map_err(|why| format!("{SCHEDULE}: {why}"))? {
        omit(&format!("prices from {next} on; import the list again with a later --effective cycle"), Some(SCHEDULE));
    }
    fields.retain(|_, value| value.get() != "null");

    let keys = litellm_keys::price_keys(&fields);
    if model.contains('*') || PRICES.iter().all(|(field, _)| !fields.contains_key(*field)) {
        let why = "models without a flat price per token, or with a * in their name";
        omit(why, None);
        keys.iter().for_each(|(key, _)| omit(why, Some(key)));
        return Ok(Vec::new());
    }
    if let Some((key, _)) = keys.iter().find(|(_, kind)| *kind == KeyKind::Unknown) {
        return Err(format!(
            "the price key {key:.80} is not known, and may change the price per token; remove the key from the list if \
             it does not, or else remove the model and price it by hand"
        ));
    }
    if let Some((key, _)) = keys.iter().find(|(_, kind)| *kind == KeyKind::Override) {
        omit("models whose price per token depends on the time of day or on a range of sizes", Some(key));
        return Ok(Vec::new());
    }
    for (key, kind) in &keys {
        if let KeyKind::Other(why) = kind {
            omit(why, Some(key));
        }
    }

    let mut items = Vec::new();
    for (field, usage_type) in PRICES {
        let field = if usage_type == "cached" && !fields.contains_key(field) { CACHE_HIT } else { field };
        let Some(price) = fields.get(field) else { continue };
        let rate = rate_of(price.get()).map_err(|why| format!("{field}: {why}"))?;
        items.push(Item {
            spot: spot.clone(),
            sku: format!("{model}/{usage_type}"),
            name: None,
            service: "llm".to_owned(),
            usage_type: usage_type.to_owned(),
            operation: Some(model.to_owned()),
            region: None,
            attributes: BTreeMap::new(),
            unit: "tokens".to_owned(),
            tiers: vec![Tier { up_to: None, rate }],
        });
    }
    Ok(items)
}

/// Replaces prices with those that are scheduled up to an instant. Returns the time of the next change.
fn apply_schedule(fields: &mut Fields, at: Timestamp) -> Result<Option<Timestamp>, String> {
    let Some(schedule) = fields.remove(SCHEDULE) else { return Ok(None) };
    let entries: Option<Vec<Fields>> = serde_json::from_str(schedule.get())
        .map_err(|_| "expected a list of objects with `effective_at` and prices")?;
    let mut changes = Vec::new();
    for mut entry in entries.into_iter().flatten() {
        let written = entry.remove("effective_at").ok_or("an entry has no `effective_at`; add it")?;
        let invalid = || format!("`effective_at` is {:.40}; write a time such as 2026-09-01T00:00:00Z", written.get());
        changes.push((instant_of(&written).ok_or_else(invalid)?, entry));
    }
    changes.sort_by_key(|(from, _)| *from);
    for (from, prices) in changes {
        if from > at {
            return Ok(Some(from));
        }
        fields.extend(prices);
    }
    Ok(None)
}

/// LiteLLM reads a time without a zone as UTC, and ignores a date without a time.
fn instant_of(written: &RawValue) -> Option<Timestamp> {
    let text = serde_json::from_str::<String>(written.get()).ok().filter(|text| text.contains(':'))?;
    let in_utc = || TimeZone::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    let instant = text.parse::<jiff::Timestamp>().ok().or_else(in_utc)?;
    i64::try_from(instant.as_nanosecond()).ok().map(Timestamp)
}

/// The list has artefacts of binary floating point, such as `1.6000000000000001e-06`, beyond a rate's decimals.
fn rate_of(written: &str) -> Result<Rate, String> {
    let text = decimal(written);
    let rounded = text.parse::<Decimal>().map_or(text, |own| own.round_dp(RATE_SCALE).to_string());
    match rounded.parse::<Rate>() {
        Ok(rate) if rate < Rate::ZERO => Err(format!("the price {rate} is negative")),
        rate => rate.map_err(|bad| bad.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_prices_are_imported_and_the_rest_is_reported() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = r#"{
            "sample_spec": {"input_cost_per_token": 0.0},
            "large": {"input_cost_per_token": 3e-06, "output_cost_per_token": 1.6000000000000003e-05,
                "cache_read_input_token_cost": 3e-07, "input_cost_per_token_above_200k_tokens": 6e-06, "mode": "chat"},
            "painter": {"output_cost_per_image": 0.04},
            "broken": {"input_cost_per_token": "ask"}
        }"#;
        std::fs::write(&file, text).unwrap();
        let pick = Pick { currency: None, effective: "2026-09".parse().unwrap() };
        let list = read_lists(&[file.path().to_owned()], &pick).unwrap();
        let items = Vec::from_iter(list.items.iter().map(|item| format!("{} {}", item.sku, item.tiers[0].rate)));
        assert_eq!(items, ["large/input 0.000003", "large/output 0.000016", "large/cached 0.0000003"]);
        let notes = Vec::from_iter(list.notes.iter().map(|note| note.message.as_str()));
        assert!(notes[0].starts_with("model broken: input_cost_per_token: 'ask'"), "{notes:?}");
        assert!(notes[1].contains("long prompts") && notes[1].ends_with("large") && notes[2].ends_with("painter"));
        assert_eq!(notes.len(), 3);
    }

    /// The SKUs and the notes of March 2025 for a model with 2 per input token and these further fields.
    fn imported(fields: &str) -> (String, Vec<Note>) {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!(r#"{{"m": {{"input_cost_per_token": 2, {fields}}}}}"#)).unwrap();
        let pick = Pick { currency: None, effective: "2025-03".parse().unwrap() };
        let list = read_lists(&[file.path().to_owned()], &pick).unwrap();
        let items = Vec::from_iter(list.items.iter().map(|item| format!("{} {}", item.usage_type, item.tiers[0].rate)));
        (items.join(", "), list.notes)
    }

    #[test]
    fn every_price_key_is_read_or_named() {
        for key in include_str!("litellm_price_keys.txt").lines().skip(1).filter(|key| *key != SCHEDULE) {
            let expected = match key {
                "input_cost_per_token" => "input 5",
                "output_cost_per_token" => "input 2, output 5",
                "cache_read_input_token_cost" | "input_cost_per_token_cache_hit" => "input 2, cached 5",
                "cache_creation_input_token_cost" => "input 2, cache_write 5",
                "off_peak_pricing" | "tiered_pricing" => "",
                _ => "input 2",
            };
            let (items, notes) = imported(&format!(r#""{key}": 5"#));
            assert_eq!(items, expected, "{key}: {notes:?}");
            let is_named = notes.iter().any(|note| note.what == Treatment::LeftOut && note.message.contains(key));
            assert_eq!(is_named, !expected.ends_with('5'), "{key}: {notes:?}");
        }
    }

    #[test]
    fn a_model_with_an_unknown_price_is_rejected() {
        for (fields, name) in [
            (r#""input_cost_per_token_weekend": 1"#, "input_cost_per_token_weekend"),
            (r#""promotional_pricing": {}"#, "promotional_pricing"),
            (r#""launch_discount": 0.5"#, "launch_discount"),
            (r#""currency": "CNY""#, "currency"),
            (r#""launch": [{"input_cost_per_token": 1}]"#, "launch.input_cost_per_token"),
            (r#""scheduled_pricing": {"input_cost_per_token": 1}"#, "scheduled_pricing"),
            (r#""scheduled_pricing": [{"input_cost_per_token": 1}]"#, "effective_at"),
            (r#""scheduled_pricing": [{"effective_at": "2025-01-01"}]"#, "effective_at"),
            (r#""scheduled_pricing": [{"effective_at": "2025-01-01T00:00Z", "base_fee": 1}]"#, "base_fee"),
        ] {
            let (items, notes) = imported(fields);
            let is_rejected = notes.iter().any(|note| note.what == Treatment::Refused && note.message.contains(name));
            assert!(items.is_empty() && is_rejected, "{fields}: {items} {notes:?}");
        }
        let harmless = r#""supports_prompt_caching": true, "metadata": {"original_pricing_per_hour": 1}, "rpm": 5"#;
        assert_eq!(imported(harmless), ("input 2".to_owned(), Vec::new()));
    }

    #[test]
    fn scheduled_prices_replace_earlier_ones() {
        let entry = |at: &str, field: &str, price: &str| {
            format!(r#"{{"effective_at": "{at}", "{field}_cost_per_token": {price}}}"#)
        };
        for (entries, expected, later) in [
            (
                vec![entry("2025-02-16T00:00:00Z", "input", "3"), entry("2025-01-01T00:00:00Z", "input", "4")],
                "input 3",
                None,
            ),
            (vec![entry("2025-03-01T00:00:00", "output", "7")], "input 2, output 7", None),
            (vec![entry("2025-03-01T08:00:00+09:00", "input", "3")], "input 3", None),
            (
                vec![entry("2025-01-01T00:00:00Z", "output", "7"), entry("2025-02-01T00:00:00Z", "input", "null")],
                "output 7",
                None,
            ),
            (vec![entry("2025-03-01T08:00:00Z", "input", "3")], "input 2", Some("from 2025-03-01T08:00:00Z on")),
        ] {
            let (items, notes) = imported(&format!(r#""scheduled_pricing": [{}]"#, entries.join(",")));
            assert_eq!(items, expected, "{entries:?}");
            assert_eq!(notes.len(), usize::from(later.is_some()), "{notes:?}");
            assert!(later.is_none_or(|part| notes[0].message.contains(part)), "{notes:?}");
        }
    }
}
