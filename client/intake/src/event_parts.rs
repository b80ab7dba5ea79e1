//! Splits an event that feeds several meters. Its `quantity` is an object with a quantity for each meter.

use std::borrow::Cow;

use reckoner_core::usage::verdict::Verdict;
use serde_json::value::RawValue;

use super::cloud_events::{Data, Event, Name};

/// An authorization takes at most this many events, and one event should fit into it.
pub const METERS_MAX: usize = 20;

type EventList<'t> = Vec<Result<Event<'t>, String>>;

/// The event of a request that a record came from.
#[derive(Clone, Copy)]
pub struct Origin {
    index: usize,
    /// The length of the event's id, with which the record's id starts.
    pub id_bytes: usize,
}

/// Replaces each such event with one event for each meter, whose id is `<id>/<meter>`. Also returns the origin of each
/// result, or nothing if no event was split. Stops soon after `events_max` results.
pub fn split(events: EventList<'_>, events_max: usize) -> (EventList<'_>, Vec<Origin>) {
    if events.iter().flatten().all(|event| quantities_of(event).is_none()) {
        return (events, Vec::new());
    }
    let (mut all, mut origins) = (Vec::new(), Vec::new());
    for (index, event) in events.into_iter().enumerate() {
        let id_bytes = event.as_ref().map_or(0, |event| event.id.len());
        match event.as_ref().ok().and_then(|event| Some(parts_of(event, quantities_of(event)?))) {
            None => all.push(event),
            Some(Ok(parts)) => all.extend(parts.into_iter().map(Ok)),
            Some(Err(why)) => all.push(Err(why)),
        }
        let id_bytes = if all.last().is_some_and(Result::is_ok) { id_bytes } else { 0 };
        origins.resize(all.len(), Origin { index, id_bytes });
        if all.len() > events_max {
            break;
        }
    }
    (all, origins)
}

/// Gives each event the verdict of the record that needs the most attention, with that record's position.
pub fn merge_verdicts(origins: &[Origin], verdicts: &[Verdict]) -> Vec<(usize, Verdict)> {
    let rank = |record: &usize| {
        ["duplicate", "accepted", "late", "refused", "retry"].iter().position(|word| *word == verdicts[*record].word())
    };
    let records = Vec::from_iter(0..origins.len());
    let merge = |of_event: &[usize]| {
        let record = of_event.iter().copied().max_by_key(rank).expect("a chunk is never empty");
        let mut verdict = verdicts[record].clone();
        if let Verdict::Refused(refusal) = &mut verdict
            && of_event.iter().any(|other| !matches!(verdicts[*other], Verdict::Refused(_)))
        {
            refusal.detail += "; the event's other meters have counted it, so resend it with the same id";
        }
        (record, verdict)
    };
    records.chunk_by(|one, next| origins[*one].index == origins[*next].index).map(merge).collect()
}

/// The position of that object in the event's `data`, and its text.
fn quantities_of<'t>(event: &Event<'t>) -> Option<(usize, &'t RawValue)> {
    let members = &event.data.as_ref()?.0;
    let at = members.iter().position(|(Name(name), value)| value.get().starts_with('{') && name == "quantity")?;
    Some((at, members[at].1))
}

fn parts_of<'t>(event: &Event<'t>, (position, object): (usize, &'t RawValue)) -> Result<Vec<Event<'t>>, String> {
    let Data(quantities) = serde_json::from_str(object.get()).map_err(|error| format!("quantity: {error}"))?;
    if !(1..=METERS_MAX).contains(&quantities.len()) {
        return Err(format!("quantity: name 1 to {METERS_MAX} meters, as in {{\"input\": 1200, \"output\": 300}}"));
    }
    let members = || event.data.iter().flat_map(|data| &data.0);
    if let Some((Name(name), _)) = members().find(|(Name(name), _)| name == "amount" || name == "corrects") {
        return Err(format!("`{name}` belongs to one meter's quantity; send a separate event for each meter"));
    }

    let mut parts: Vec<Event<'t>> = Vec::with_capacity(quantities.len());
    for (Name(meter), quantity) in quantities {
        if parts.iter().any(|part| part.meter == meter) {
            return Err(format!("quantity: the meter '{meter:.128}' appears twice; include it only once"));
        }
        let member = |(at, (Name(name), value)): (usize, &(Name<'t>, &'t RawValue))| {
            (Name(name.clone()), if at == position { quantity } else { *value })
        };
        parts.push(Event {
            specversion: event.specversion.clone(),
            // A missing id is reported like that of any other event.
            id: if event.id.is_empty() { Cow::Borrowed("") } else { format!("{}/{meter}", event.id).into() },
            source: event.source.clone(),
            meter,
            subject: event.subject.clone(),
            time: event.time.clone(),
            data: Some(Data(members().enumerate().map(member).collect())),
            data_base64: event.data_base64,
        });
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cloud_events::batched;

    fn texts(data: &str) -> Vec<String> {
        let json = format!(r#"[{{"id":"a","type":"calls"}},{{"id":"r","type":"llm","data":{data}}}]"#);
        let (events, origins) = split(batched(&json).unwrap(), 100);
        let text = |event: Event<'_>| {
            let members =
                event.data.iter().flat_map(|data| &data.0).map(|(name, value)| format!(" {}={value}", name.0));
            format!("{} {}{}", event.id, event.meter, members.collect::<String>())
        };
        assert!(origins.iter().enumerate().all(|(at, origin)| origin.index == at.min(1)));
        events.into_iter().skip(1).map(|event| event.map_or_else(|_| "invalid".to_owned(), text)).collect()
    }

    #[test]
    fn each_meter_gets_its_quantity_and_all_attributes() {
        assert_eq!(texts(r#"{"quantity":5}"#), ["r llm quantity=5"]);
        assert_eq!(
            texts(r#"{"model":"m","quantity": {"input":1.50,"output":"2"}}"#),
            [r#"r/input input model="m" quantity=1.50"#, r#"r/output output model="m" quantity="2""#]
        );
        for data in [r#"{"quantity":{}}"#, r#"{"quantity":{"a":1,"a":2}}"#, r#"{"quantity":{"a":1},"amount":3}"#] {
            assert_eq!(texts(data), ["invalid"], "{data}");
        }
    }
}
