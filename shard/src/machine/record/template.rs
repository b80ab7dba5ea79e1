//! The standard contract that customers were imported or signed up with. All of them share one copy.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_terms::holdings::memo::Memo;
use reckoner_terms::holdings::mentions::Mentions;
use reckoner_terms::standard::StandardContract;

use crate::machine::customers::automatic_bills::AutomaticBills;

static TEMPLATES: Memo<Template> = Memo::new();

/// A standard contract, with the facts that its compilation has given.
#[derive(Debug)]
pub(in crate::machine) struct Template {
    /// Of all other fields.
    pub hash: Hash,
    pub contract: Arc<StandardContract>,
    /// As `ContractVersion::stages`.
    pub stages: u32,
    pub automatic: AutomaticBills,
    pub mentions: Mentions,
}

impl Template {
    pub fn share(contract: &Arc<StandardContract>, stages: u32, automatic: AutomaticBills) -> Arc<Template> {
        let facts = [stages, automatic.to_wire()].map(u32::to_le_bytes);
        let hash = blake3::Hasher::new().update(&contract.hash).update(facts.as_flattened()).finalize().into();
        TEMPLATES.get(&hash).unwrap_or_else(|| {
            let mentions = Mentions::in_json(contract.text().as_bytes());
            let template = Template { hash, contract: contract.clone(), stages, automatic, mentions };
            TEMPLATES.insert(hash, Arc::new(template), contract.text().len())
        })
    }

    /// The same from a stored text.
    pub fn read(text: &[u8], stages: u32, automatic: AutomaticBills) -> Result<Arc<Template>, Refusal> {
        Ok(Template::share(&StandardContract::shared(text)?, stages, automatic))
    }
}

/// The local time at which a customer starts.
pub(in crate::machine) fn start_of(first: CycleId, start_day: u8) -> Timestamp {
    Timestamp(first.start().0 + (i64::from(start_day) - 1) * DAY)
}

impl PartialEq for Template {
    fn eq(&self, other: &Template) -> bool {
        self.hash == other.hash
    }
}

impl Eq for Template {}
