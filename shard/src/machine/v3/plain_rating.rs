//! Rates a plain customer from its row: for its close, for a correction, and for a reader of its page.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::annual::year_terms::{BilledTerms, YearTerms};
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::input::FoldInput;
use reckoner_rating::invoicing::cycle::Cycles;
use reckoner_rating::invoicing::difference::{after, further_with_hashes, is_issued};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_terms::balance::BalanceKey;

use super::plain_root::PlainRoot;
use crate::machine::invoicing::batch_rater::BatchRater;
use crate::machine::invoicing::cycle_terms::CycleTerms;
use crate::machine::invoicing::fold_source::{FoldCounter, NoSource};
use crate::machine::state::Blobs;

#[derive(Default)]
pub(super) struct Rater(pub BatchRater);

type Balances = BTreeMap<BalanceKey, Money>;

/// The inputs of a correction besides the counters.
pub(super) struct CorrectionBasis<'a> {
    /// The bill of the close with the hash of its body, unless the close issued none.
    pub earlier: Option<(&'a BillBody, Hash)>,
    /// The customer's cycles, with the corrected one and all later ones in memory. `None` if it has no balances.
    pub cycles: Option<&'a Cycles>,
    pub drawn_later: Balances,
}

impl Rater {
    /// The bills of the cut cycle of a customer without documents of its own: of the close, or of a correction.
    ///
    /// # Errors
    /// A catalogue is missing, or the fold fails.
    pub fn bills(
        &mut self,
        (plain, catalogue): (&PlainRoot, &Catalogue),
        counters: &[FoldCounter],
        basis: Option<CorrectionBasis<'_>>,
        blobs: &dyn Blobs,
    ) -> Result<Vec<BillBody>, NoSource> {
        let (cycle, cut) = (plain.until, plain.cut.as_ref().expect("a fold takes customers that are cut"));
        let kind = if basis.is_some() { Kind::Correction } else { Kind::Anniversary };
        let row = &plain.row();
        let (earlier, balances, drawn_later, year_terms) = match basis {
            Some(CorrectionBasis { earlier, cycles: Some(cycles), drawn_later }) => {
                (earlier, cycles.balances_before(cycle), drawn_later, year_terms(cycles, cycle, blobs)?)
            }
            Some(CorrectionBasis { earlier, cycles: None, drawn_later }) => {
                (earlier, Balances::new(), drawn_later, Vec::new())
            }
            None => (None, plain.carried().balances, Balances::new(), year_terms(&row.cycles, cycle, blobs)?),
        };
        let rules = Rules::of(cut.machine);
        let (version, address) = (row.billed_contract(cycle, rules), &row.present_address(rules));
        let contract = self.0.sharing(blobs).terms(&CycleTerms { row, cycle, version, address, catalogue })?;
        let input = FoldInput {
            hierarchy: &row.hierarchy,
            cycle,
            rules,
            catalogue,
            contract: contract.as_deref().filter(|contract| contract.is_in_force(cycle)),
            counters: counters.iter().map(FoldCounter::borrowed).collect(),
            balances,
            drawn_later,
            year_terms: &year_terms,
            drawn: BTreeMap::new(),
            credited: Default::default(),
            interim: false,
            until: Timestamp(i64::MAX),
            without_history: false,
            own_shortfalls: kind.has_shortfalls(),
            keeps_draws: false,
            overdrafts: Default::default(),
            settled: BTreeMap::new(),
        };
        let (earlier, hash) = earlier.map_or((&[][..], [0; 32]), |(body, hash)| (std::slice::from_ref(body), hash));
        let input = after(input, earlier);
        let bodies = self.0.fold(&input).and_then(|bodies| further_with_hashes(&input, bodies, (earlier, &|_| hash)));
        let mut bodies = bodies.map_err(|error| Refusal::new(Reason::InvalidDocument, error.to_string()))?;
        bodies.retain(is_issued);
        Ok(bodies)
    }
}

fn year_terms(cycles: &Cycles, cycle: CycleId, blobs: &dyn Blobs) -> Result<Vec<YearTerms>, NoSource> {
    let terms = |BilledTerms { first, inputs, brought }: BilledTerms<'_>| {
        let catalogue = blobs.catalogue(&inputs.catalogue_hash).ok_or(NoSource::BlobMissing(inputs.catalogue_hash))?;
        Ok(YearTerms { first, catalogue, brought })
    };
    cycles.billed_terms(cycle).into_iter().map(terms).collect()
}
