//! Takes the entries of a statement in, each once however often and in whatever form it comes. Where their money goes
//! is the matter of `statements`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::metadata::commerce::CommerceChange;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_integrations::bank::camt::{StatementEntry, StatementFile};
use reckoner_integrations::bank::day_layout::{DayEntry, DayLayout, EntryOrigin};
use reckoner_integrations::bank::repeats;
use reckoner_integrations::bank::span::{KnownSpan, StatementSpan};
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::bank::bank_entry::{BankEntry, EntryStage};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::MEMORY_DAYS;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::Done;

use super::books_wire::needed;
use crate::access::caller;

/// The entries that no other statement has, each once.
pub type RecordedEntries = Vec<(StatementEntry, BankEntry)>;

/// A span of the file, with the marks of the statements that have none of its new entries.
struct NewSpan {
    laid: KnownSpan,
    apart: Vec<u64>,
}

/// Records what is new in a file. A refusal has recorded nothing.
pub async fn record_file(
    context: &Arc<Context>,
    mut file: StatementFile,
    new_account: bool,
    further: bool,
) -> Result<RecordedEntries, ApiError> {
    calls::latest_map(context).await?;
    if !new_account {
        context.meta.state().commerce().check_accounts(&file.spans)?;
    }

    // A balance of a day that cannot be imported would ask for statements for ever.
    let today = Day::of(caller::now(context));
    file.spans.retain(|own| own.has_entries() || day_in(own.day, today).is_ok());

    repeats::sort_out(&mut file, &context.meta.state().commerce().statements, further).map_err(possible_duplicate)?;
    let (read, spans) = drop_known(context, file.entries, &file.spans, further).await?;
    record(context, read, spans).await
}

/// Leaves out the entries that earlier statements have shown, in whatever form, and lays the spans among these.
async fn drop_known(
    context: &Arc<Context>,
    read: Vec<StatementEntry>,
    spans: &[StatementSpan],
    is_further: bool,
) -> Result<(Vec<StatementEntry>, Vec<NewSpan>), ApiError> {
    let mut by_span: BTreeMap<u64, Vec<StatementEntry>> = BTreeMap::new();
    read.into_iter().for_each(|own| by_span.entry(own.statement).or_default().push(own));
    let mut known = context.meta.state().commerce().statements.clone();
    let (count, mut new) = (known.len(), (Vec::new(), Vec::new()));
    for span in spans {
        // A file may have one statement twice.
        let statement = span.mark();
        let Some(mut of_span) = by_span.remove(&statement).or((!span.has_entries()).then(Vec::new)) else { continue };
        of_span.truncate(of_span.len() / spans.iter().filter(|own| *own == span).count());

        // The transactions of an entry share the origin of its first.
        let layout = DayLayout::new(span, &known);
        let (whole, apart): (Vec<&[StatementEntry]>, _) =
            (of_span.chunk_by(|_, next| !next.key.is_first()).collect(), layout.earlier_marks());
        let ids = whole.iter().filter(|_| !apart.is_empty()).map(|parts| parts[0].key.id());
        let finds = ids.map(|id| (slot_of(&id), SlotAction::FindEntry { id: id.into(), statement }));
        let mut found = books::change_all(context, finds.collect()).await?.into_iter();
        let entry = |parts: &&[StatementEntry]| DayEntry {
            amount: parts.iter().map(|own| own.amount).sum(),
            has_equals: parts[0].key.has_equals(),
            has_reference: parts[0].reference.is_some(),
            origin: match found.next() {
                Some(Ok(Done::Count(0))) => EntryOrigin::Another,
                Some(Ok(_)) => EntryOrigin::Itself,
                _ => EntryOrigin::Nobody,
            },
        };
        let entries: Vec<DayEntry> = whole.iter().map(entry).collect();

        let (laid, is_known) = layout.lay(&entries, is_further).map_err(conflict)?;
        let stays = |at: &usize| !is_known[*at] || entries[*at].origin == EntryOrigin::Itself;
        new.0.extend((0..whole.len()).filter(stays).flat_map(|at| whole[at].iter().cloned()));
        if known.iter().all(|own| own.span != *span) {
            known.push(laid.clone());
        }
        new.1.push(NewSpan { laid, apart });
    }

    if !is_further {
        repeats::check_dates(&known, count).map_err(possible_duplicate)?;
    }
    Ok(new)
}

fn possible_duplicate(detail: String) -> Refusal {
    conflict(detail).with_next_step(NextStep::ImportFurtherStatement)
}

fn conflict(detail: String) -> Refusal {
    Refusal::new(Reason::VersionConflict, detail)
}

/// Records statements and their entries. The spans go first, so of two imports that race only one records anything.
async fn record(
    context: &Arc<Context>,
    mut read: Vec<StatementEntry>,
    spans: Vec<NewSpan>,
) -> Result<RecordedEntries, ApiError> {
    let today = Day::of(caller::now(context));
    let mut entries: Vec<BankEntry> = read.iter().map(|own| entry_in(own, today)).collect::<Result<_, _>>()?;
    let (apart, spans): (BTreeMap<u64, Vec<u64>>, Vec<KnownSpan>) =
        spans.into_iter().map(|own| ((own.laid.span.mark(), own.apart), own.laid)).unzip();
    change_tables(context, &CommerceChange::Statements(spans.clone())).await?;

    // An entry's first transaction finds its place, and the others follow.
    let mut open: Vec<usize> = (0..read.len()).filter(|at| read[*at].key.is_first()).collect();
    let mut recorded = BTreeMap::new();
    while !open.is_empty() {
        let record = |at: &usize| {
            let (entry, apart) = (entries[*at].clone(), apart[&read[*at].statement].clone());
            (slot_of(&entry.id), SlotAction::RecordEntry { entry, apart })
        };
        let results = books::change_all(context, open.iter().map(record).collect()).await?;
        for (at, result) in std::mem::take(&mut open).into_iter().zip(results) {
            let is_first = read[at].key.is_first();
            let others = read[at + 1..].iter().take_while(|own| is_first && !own.key.is_first()).count();
            match result {
                // It only looks like an entry of another statement.
                Err(refusal) if refusal.reason == Reason::InUse => {
                    for at in at..=at + others {
                        read[at].key.move_on();
                        entries[at].id = read[at].key.id().into();
                    }
                    open.push(at);
                }

                // One statement has shown its sum, the other its transactions. The first stands.
                Err(refusal) if refusal.reason == Reason::VersionConflict => (),
                Err(refusal) => return Err(refusal.into()),
                Ok(_) => {
                    recorded.entry(entries[at].id.clone()).or_insert(at);
                    open.extend(at + 1..=at + others);
                }
            }
        }
    }
    let whole = spans.into_iter().map(|own| KnownSpan { is_recorded: true, ..own });
    change_tables(context, &CommerceChange::Statements(whole.collect())).await?;

    let all = read.into_iter().zip(entries).enumerate();
    Ok(all.filter(|(at, (_, entry))| recorded.get(&entry.id) == Some(at)).map(|(_, own)| own).collect())
}

fn day_in(date: jiff::civil::Date, today: Day) -> Result<Day, ApiError> {
    let (day, oldest) = (Timestamp::of_date(date).map_or(Day(0), Day::of), today.plus(1 - MEMORY_DAYS));
    if day < oldest || day > today.plus(1) {
        return Err(ApiError::invalid(format!(
            "the statement has an entry dated {date}; only entries dated from {oldest} to today can be imported"
        )));
    }
    Ok(day)
}

/// A statement with an entry that cannot be booked is refused as a whole, before anything is.
fn entry_in(own: &StatementEntry, today: Day) -> Result<BankEntry, ApiError> {
    let day = day_in(own.day, today)?;
    let (amount, currency): (_, reckoner_core::base::id::Currency) =
        (Money(own.amount), needed("currency", &own.currency)?);
    if amount.digits(currency).split('.').nth(1).map_or(0, str::len) > currency.minor_unit() as usize {
        return Err(ApiError::invalid(format!(
            "an entry of {amount} has more decimal places than {currency} allows; \
             ask the bank for a corrected statement"
        )));
    }

    // Whoever pays writes the text, and must not turn what a person reads beside it round.
    let is_unseen = |own: char| own.is_control() || matches!(own, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let text = [own.party.as_str(), own.text.as_str()].join(" ").trim().replace(is_unseen, " ").into();
    let (id, code, fee) = (own.key.id().into(), own.return_code.clone().unwrap_or_default().into(), Money(own.fee));
    let statement = own.statement;
    Ok(BankEntry {
        id,
        statement,
        day,
        amount,
        currency,
        text,
        code,
        fee,
        placement: None,
        stage: EntryStage::Importing,
    })
}
