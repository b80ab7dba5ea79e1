//! LiteLLM's `model_prices_and_context_window.json`: an object of models with their prices in USD. Each token price
//! becomes a SKU of the service `llm`, with the kind of token as its usage type and the model as its operation.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use reckoner_sdk::error::Error;
use reckoner_shard::base::money::{RATE_SCALE, Rate};
use rust_decimal::Decimal;
use serde_json::value::RawValue;

use super::item::{Item, List, Note, Origin, Pick, Spot, Tier, Treatment, only};
use super::json::{Pairs, decimal, read};
use crate::input::Input;

/// The fields that are imported, with their usage types.
const PRICES: [(&str, &str); 4] = [
    ("input_cost_per_token", "input"),
    ("output_cost_per_token", "output"),
    ("cache_read_input_token_cost", "cached"),
    ("cache_creation_input_token_cost", "cache_write"),
];
/// The entry that documents the format.
const SAMPLE: &str = "sample_spec";
/// Models that a note names.
const MODELS_NAMED: usize = 3;

/// Reads price lists. They have no dates, so they count as in force.
pub fn read_lists(files: &[PathBuf], pick: &Pick) -> Result<List, Error> {
    let currency = only(&BTreeSet::from(["USD"]))?;
    if pick.currency.is_some_and(|wanted| wanted != currency) {
        return Err(Error::invalid(
            "LiteLLM's prices are in USD; remove --currency, and convert in the contract instead",
        ));
    }
    let mut list = List { currency, origins: Vec::new(), items: Vec::new(), pools: Vec::new(), notes: Vec::new() };
    for path in files {
        let (file, version) = (path.display().to_string(), Input::open(path)?.digest()?.to_hex()[..16].to_owned());
        let mut models = read::<Pairs<Box<RawValue>>>(path)?.0;
        models.retain(|(model, _)| model != SAMPLE);
        let mut left_out: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (model, raw) in &models {
            let fields: Pairs<Box<RawValue>> = serde_json::from_str(raw.get()).unwrap_or_default();
            for why in add_model(&mut list, &Spot::new(&file, model), model, &fields) {
                left_out.entry(why).or_default().push(model);
            }
        }
        for (why, models) in left_out {
            let named = models[..models.len().min(MODELS_NAMED)].join(", ");
            let message = format!("{why}: {} of the models, such as {named}", models.len());
            list.notes.push(Note::new(Treatment::LeftOut, &Spot::new(&file, ""), message));
        }
        list.origins.push(Origin { file, offer: "litellm-model-prices".to_owned(), version, products: models.len() });
    }
    Ok(list)
}

/// Adds the token prices of a model. Returns what is left out of it.
fn add_model(list: &mut List, spot: &Spot, model: &str, fields: &Pairs<Box<RawValue>>) -> BTreeSet<&'static str> {
    let price = |field: &str| fields.get(field).map(|raw| raw.get()).filter(|raw| *raw != "null");
    if model.contains('*') || PRICES.iter().all(|(field, _)| price(field).is_none()) {
        return BTreeSet::from(["models without a flat price per token, or with a * in their name"]);
    }
    for (field, usage_type) in PRICES {
        match price(field).map(rate_of) {
            None => (),
            Some(Err(why)) => list.notes.push(Note::refused(spot, format!("model {model}: {field}: {why}"))),
            Some(Ok(rate)) => list.items.push(Item {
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
            }),
        }
    }
    let is_other_price = |name: &&str| {
        (name.contains("cost") || name.contains("pricing")) && PRICES.iter().all(|(field, _)| field != name)
    };
    fields.0.iter().map(|(name, _)| name.as_str()).filter(is_other_price).map(kind_of_price).collect()
}

fn kind_of_price(field: &str) -> &'static str {
    if field.contains("k_tokens") || field == "tiered_pricing" {
        "higher prices for long prompts (the base price is imported)"
    } else if ["_batches", "_priority", "_flex"].iter().any(|tier| field.ends_with(tier)) {
        "batch, priority and flex prices"
    } else {
        "other prices, such as for images, audio, reasoning, searches and longer caching"
    }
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
}
