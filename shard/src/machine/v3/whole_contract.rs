//! Stores the result of a call as a whole contract in JSON, and checks all of it.

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::Problem;
use reckoner_core::base::refusal::{Refusal, refusal_of};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::compile::compile;
use reckoner_terms::contract::Contract;
use reckoner_terms::holdings::split::SplitContract;

use crate::machine::customers::amendment::check_size;
use crate::machine::customers::contract_version::ContractVersion;

/// The version from a cycle on, and its compiled form. It is checked only `against` a catalogue and a hierarchy.
pub(in crate::machine) fn whole_version(
    (changed, effective): (&SplitContract, CycleId),
    against: Option<(&Catalogue, &Hierarchy)>,
    work: &Work,
) -> Result<(ContractVersion, Contract), Refusal> {
    let document = changed.view();
    let json = document.canonical();
    let contract = match against {
        None => Contract::read_terms(&document),
        Some((catalogue, hierarchy)) => {
            check_size(&json)?;
            let (contract, problems) = compile(&document, Some(catalogue), Some(hierarchy), work);
            contract.ok_or(problems)
        }
    };
    let contract = contract.map_err(|problems| refusal_of(&Problem::without_paths(problems)))?;
    let version = ContractVersion { is_amendment: true, ..ContractVersion::new(effective, &json, &contract) };
    let hash = version.hash;
    Ok((version, Contract { hash, ..contract }))
}
