//! Turns CloudEvents into usage records. `type` is the meter, `subject` the account and `source` the producer, so
//! `source` and `id` together identify a record, as CloudEvents requires.

use reckoner_core::base::id::ProducerId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::{Catalogue, Meter, MeterIndex};
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::record::RecordValues;
use reckoner_sdk::batch::buffer::RecordBuffer;
use reckoner_sdk::record_text::{RecordTexts, Value};

use super::cloud_events::{Event, Name};
use super::event_properties::EventProperties;
use super::records::{RecordBody, RecordHead, Records};

/// The fields of `data` that are not attributes.
const FIELDS: [&str; 6] = ["quantity", "operation", "region", "end", "amount", "corrects"];

/// Meters that a rejection names.
const METERS_NAMED: usize = 10;

/// The events of a request, as the intake reads them.
pub struct Events<'t> {
    events: Vec<Result<Event<'t>, String>>,
    /// The producer and the usage time of each event.
    heads: Vec<Result<(ProducerId, Timestamp), Refusal>>,
    /// The members of each event's `data` that neither its meter nor the usage archive keeps.
    ignored: Vec<Vec<String>>,
    is_strict: bool,
    is_recording: bool,
    properties: EventProperties,
}

impl<'t> Events<'t> {
    /// With `is_strict`, an event is rejected if its `data` has a member that its meter does not keep.
    pub fn new(events: Vec<Result<Event<'t>, String>>, is_strict: bool) -> Events<'t> {
        let heads = events.iter().map(|event| head_of(event.as_ref().map_err(|why| invalid(why.clone()))?)).collect();
        let (is_recording, properties) = Default::default();
        Events { ignored: vec![Vec::new(); events.len()], events, heads, is_strict, is_recording, properties }
    }

    /// The members of an event's `data` that were left out.
    pub fn ignored(&self, at: usize) -> &[String] {
        &self.ignored[at]
    }
}

impl Records for Events<'_> {
    fn count(&self) -> usize {
        self.events.len()
    }

    fn label(&self, at: usize) -> (Option<&str>, &str) {
        self.events[at].as_ref().map_or((None, ""), |event| (Some(&event.source), &event.id))
    }

    fn head(&self, at: usize) -> Result<RecordHead<'_>, Refusal> {
        let (producer, start) = self.heads[at].as_ref().map_err(Clone::clone)?;
        let account = self.events[at].as_ref().map_or("", |event| &event.subject);
        Ok(RecordHead { producer, account, start: *start, end: None })
    }

    fn body(&mut self, at: usize, catalogue: &Catalogue, buffer: &mut RecordBuffer) -> Result<RecordBody, Refusal> {
        let (Ok(event), Ok((_, start))) = (&self.events[at], &self.heads[at]) else {
            unreachable!("only an event with a head is read further")
        };
        let ignored = &mut self.ignored[at];
        ignored.clear();
        let index = meter_of(event, catalogue)?;
        let meter = catalogue.meter(index);
        let (is_archived, mut is_partial) = (self.is_recording && meter.is_archived, false);
        self.properties.begin();

        // Each member of `data` is a field, an attribute of the meter, or unknown.
        let (mut fields, mut attributes) = (<[Option<Value<'_>>; FIELDS.len()]>::default(), Vec::new());
        let members = || event.data.iter().flat_map(|data| &data.0);
        for (member @ Name(name), raw) in members() {
            let value = || Value::of_raw(raw).map_err(|_| invalid(format!("{name}: expected a string or a number")));
            let is_repeated = match FIELDS.iter().position(|field| field == name) {
                Some(field) => fields[field].replace(value()?).is_some(),
                None if meter.takes(name) => {
                    attributes.push((&**name, value()?));
                    attributes[..attributes.len() - 1].iter().any(|(earlier, _)| earlier == name)
                }
                None if is_archived && name == "properties" && raw.get().starts_with('{') => {
                    is_partial = true;
                    self.properties.push_members(raw);
                    false
                }
                None if self.is_strict => {
                    let next = "remove the attribute from the event's `data`";
                    let detail = format!("meter {} has no attribute '{name}'; {next}", meter.id);
                    return Err(Refusal::new(Reason::UnknownAttribute, detail));
                }
                None => {
                    is_partial = true;
                    if is_archived {
                        self.properties.push(member, raw)
                    } else {
                        ignored.push(name.to_string())
                    }
                    false
                }
            };
            if is_repeated {
                return Err(invalid(format!("`{name}` appears twice in the event's `data`; include it only once")));
            }
        }

        // A field may be left out if the meter allows only one value.
        let text = |field: usize| fields[field].as_ref().map(|value| &*value.0).filter(|text| !text.is_empty());
        let [quantity, operation, region, end, amount, corrects] = std::array::from_fn(text);
        let needs_none = meter.aggregation == Aggregation::Count || meter.of_amount;
        let attributes = attributes.iter().map(|(name, value)| (*name, &*value.0));
        let texts = RecordTexts {
            id: &event.id,
            account: &event.subject,
            service: &meter.service,
            usage_type: &meter.usage_type,
            operation: operation.or(meter.operation.exact().map(|own| &**own)).unwrap_or_default(),
            region: region.or(meter.region.exact().map(|own| &**own)).unwrap_or_default(),
            quantity: quantity.or(needs_none.then_some("1")).unwrap_or_default(),
            start: &event.time,
            end: end.unwrap_or_default(),
            amount: amount.unwrap_or_default(),
            corrects: corrects.unwrap_or_default(),
            attributes: attributes.filter(|(_, value)| !value.is_empty()).collect(),
            properties: "",
        };
        let row = texts.view_with_text(Some(*start))?;
        let (exact_id, view) = (row.exact_id, row.resolve(|_| meter.aggregation == Aggregation::Unique)?);
        let mut record = buffer.add(&view)?;
        if is_archived {
            if is_altered(meter, view.values) {
                let numbers = members().filter(|(Name(name), _)| name == "quantity" || name == "amount");
                numbers.for_each(|(name, raw)| self.properties.push(name, raw));
            }
            record.properties = self.properties.store(at, buffer)?;
        }
        Ok(RecordBody { record, meter: Some(index), is_partial, exact_id })
    }

    fn keep_properties(&mut self, is_recording: bool) {
        self.is_recording = is_recording;
    }
}

/// Whether the log may get a hash or a rounded number in place of the quantity or the amount that was sent.
fn is_altered(meter: &Meter, mut values: RecordValues) -> bool {
    meter.aggregation == Aggregation::Unique
        || meter.round.is_some() && values.fit(meter.scale, meter.round).is_ok_and(|(_, is_rounded)| is_rounded)
}

/// Checks the context attributes of an event.
fn head_of(event: &Event<'_>) -> Result<(ProducerId, Timestamp), Refusal> {
    let Event { specversion, id, source, meter, subject, time, .. } = event;
    if specversion != "1.0" || [id, source, meter, subject, time].iter().any(|value| value.is_empty()) {
        let needed = [("id", id), ("source", source), ("type", meter), ("subject", subject), ("time", time)];
        let missing = needed.into_iter().filter(|(_, value)| value.is_empty()).map(|(name, _)| name);
        let missing = missing.chain((specversion != "1.0").then_some("specversion 1.0")).collect::<Vec<_>>().join(", ");
        return Err(invalid(format!(
            "the event is missing {missing}; `type` is the meter, `subject` the account, and `time` an RFC 3339 time"
        )));
    }
    if event.data_base64.is_some() {
        return Err(invalid("`data_base64` is not supported; send `data` as a JSON object".to_owned()));
    }
    let producer = ProducerId::new(source).map_err(|why| invalid(format!("source: {why}")))?;
    Ok((producer, Timestamp::parse(time).map_err(|why| invalid(why.to_string()))?))
}

/// The meter that an event names.
fn meter_of(event: &Event<'_>, catalogue: &Catalogue) -> Result<MeterIndex, Refusal> {
    let meter = catalogue.meter_by_id(&event.meter).filter(|index| (index.0 as usize) < catalogue.meters().len());
    meter.ok_or_else(|| {
        let known: Vec<&str> = catalogue.meters().iter().take(METERS_NAMED).map(|meter| meter.id.as_str()).collect();
        let more = if catalogue.meters().len() > METERS_NAMED { " and others" } else { "" };
        Refusal::new(
            Reason::UnknownMeter,
            format!("unknown meter '{}'; the catalogue's meters are {}{more}", event.meter, known.join(", ")),
        )
    })
}

fn invalid(detail: String) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}
