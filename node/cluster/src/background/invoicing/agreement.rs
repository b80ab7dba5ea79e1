//! Whether a majority of a shard's voters has folded the same bills as its leader. What is proposed then is the matter
//! of [`super::cycle_clock`].

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::CycleId;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{FoldId, FoldedRequest, PlainFoldId};
use reckoner_shard::machine::command::{BilledRoot, Command, PlainBill};
use tokio::time::timeout;

use crate::peers::calls;
use crate::replica::bills_due::DueBills;
use crate::replica::folds::FoldOutcome;
use crate::replica::plain_folds::digests;
use crate::replica::shard::Shard;
use crate::routing::context::Context;

/// How long a peer may take to say what it folded so far.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// What the leader has folded of the customers of a cut that are still plain.
pub struct PlainOutcome {
    pub slot: Slot,
    pub cycle: CycleId,
    pub cut: u64,
    pub bills: Vec<PlainBill>,
}

impl PlainOutcome {
    pub fn task(&self) -> DueBills {
        DueBills::Plain(self.slot, self.cycle, self.cut)
    }

    /// Its bills with their postings and sales, which make the size of its command.
    pub fn size(&self) -> usize {
        let corrections =
            self.bills.iter().filter_map(PlainBill::correction).map(|own| 1 + own.postings.len() + own.sales.len());
        self.bills.iter().map(|bill| 1 + bill.postings().len() + bill.sales().len()).chain(corrections).sum()
    }

    /// The bills that it issues, corrections included.
    pub fn bill_count(&self) -> usize {
        self.bills.iter().flat_map(|bill| [bill.body, bill.correction().and_then(|own| own.body)]).flatten().count()
    }

    /// Leaves the corrections to billing runs.
    pub fn drop_corrections(&mut self) {
        self.bills.iter_mut().filter(|own| own.correction().is_some()).for_each(|own| *own = own.without_correction());
    }

    pub fn command(self) -> Command {
        Command::BilledPlain { slot: self.slot, cycle: self.cycle, cut: self.cut, bills: self.bills }
    }
}

/// What the voters have of some folds.
#[derive(Default)]
pub struct Agreement {
    /// The position of each fold in the answers, and the leader's own hash of it where anybody is asked.
    own: BTreeMap<DueBills, (usize, Option<Vec<u8>>)>,
    /// By node: a hash for each fold, empty where there is none yet.
    others: BTreeMap<u64, Vec<Bytes>>,
    voters: usize,
}

impl Agreement {
    /// Asks the other voters for what they have of the leader's folds.
    pub async fn ask(context: &Context, shard: &Shard, folded: &[&FoldOutcome], plain: &[PlainOutcome]) -> Agreement {
        if folded.is_empty() && plain.is_empty() {
            return Agreement::default();
        }
        let status = shard.group().status();
        let others = status.addresses.iter().filter(|(id, _)| id.0 != context.node && status.voters.contains(id));
        let is_alone = others.clone().next().is_none();

        let (mut request, mut own) = (FoldedRequest { shard: shard.id().0, ..Default::default() }, BTreeMap::new());
        for outcome in folded {
            let BilledRoot { root, cycle, run, .. } = &outcome.billed;
            own.insert(DueBills::Hierarchy(outcome.task()), (request.tasks.len(), Some(outcome.digest.to_vec())));
            request.tasks.push(FoldId { root: root.to_string(), cycle: cycle.ordinal(), run: *run });
        }
        for (at, outcome) in (folded.len()..).zip(plain) {
            if is_alone {
                own.insert(outcome.task(), (at, None));
                continue;
            }
            let numbers: Vec<u32> = outcome.bills.iter().map(|bill| bill.number).collect();
            own.insert(outcome.task(), (at, digests(&outcome.bills, &numbers)));
            request.plain.push(PlainFoldId { slot: outcome.slot.0.into(), cut: outcome.cut, numbers });
        }

        let asked = others.map(|(id, address)| async { (id.0, ask_one(context, address, request.clone()).await) });
        Agreement { own, others: join_all(asked).await.into_iter().collect(), voters: status.voters.len() }
    }

    /// Whether a majority of voters has the same as the leader.
    pub fn is_reached(&self, task: &DueBills) -> bool {
        let [without, different] = self.doubters(task);
        if !different.is_empty() {
            tracing::error!(%task, nodes = ?different, "a replica computed different bills from the leader's");
        }
        (self.others.len() + 1 - without.len() - different.len()) * 2 > self.voters
    }

    /// Whether a majority also has the leader's corrections. A replica that cannot read a page has none from it, and
    /// that must not hold up the close.
    pub fn covers_corrections(&self, task: &DueBills) -> bool {
        let (at, own) = &self.own[task];
        let agree = self.others.values().filter(|hashes| hashes.get(*at).map(|hash| &hash[..]) == own.as_deref());
        (agree.count() + 1) * 2 > self.voters
    }

    /// Why the bills of a task wait; `None` where the leader had not folded them when it asked.
    pub fn doubt(&self, task: &DueBills) -> Option<String> {
        let [without, different] = self.own.contains_key(task).then(|| self.doubters(task))?;
        Some(format!(
            "waiting for a majority of replicas to compute the same bills; nodes without a result: {without:?}, nodes \
             with a different result: {different:?}"
        ))
    }

    /// The nodes without a result, and those with another one.
    fn doubters(&self, task: &DueBills) -> [Vec<u64>; 2] {
        let ((at, own), mut doubters) = (&self.own[task], [Vec::new(), Vec::new()]);
        let own = own.as_ref().and_then(|own| own.get(..size_of::<Hash>()));
        for (node, hashes) in &self.others {
            match hashes.get(*at).filter(|hash| !hash.is_empty()) {
                None => doubters[0].push(*node),
                Some(hash) if own.is_none_or(|own| !hash.starts_with(own)) => doubters[1].push(*node),
                Some(_) => (),
            }
        }
        doubters
    }
}

/// What a peer has for each task; empty where it does not say.
async fn ask_one(context: &Context, address: &str, request: FoldedRequest) -> Vec<Bytes> {
    let Ok(channel) = calls::channel(context, address) else { return Vec::new() };
    match timeout(ASK_TIMEOUT, channel.unary(internal::FOLDED, request)).await {
        Ok(Ok(reply)) => reply.hashes,
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}
