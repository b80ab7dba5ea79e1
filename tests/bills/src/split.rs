//! Compares a contract with its base and its holdings.

use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::holdings::split::SplitContract;
use reckoner_terms::holdings::terms::SharedInputs;
use reckoner_terms::shared::merge::TermsSource;

/// Asserts that a split contract joins to the same document and compiles to the same terms, which give the same lines.
pub fn check_split(document: &ContractDocument, shared: Option<SharedInputs<'_>>) {
    let split = SplitContract::of(document.clone());
    assert_eq!(split.view(), *document);

    let merged = shared.map_or(Ok(None), |SharedInputs { first, cycle, catalogue, basis, rules }| {
        let (customer, own, shared) = (&document.root, Some(document), &catalogue.shared);
        TermsSource { customer, first, cycle, own, shared, basis, rules }.compile()
    });
    let unmerged = Contract::read(document).expect("the contract is valid");
    let terms = split.terms(unmerged.hash, shared);
    let Ok(merged) = merged else { return assert!(terms.is_err(), "only the whole contract is rejected") };

    // Only a pro forma bill of a merged contract names the hash of the merge.
    let mut expected = merged.unwrap_or(unmerged);
    expected.pro_forma.iter_mut().for_each(|group| group.terms.hash = expected.hash);
    assert_eq!(terms, Ok(expected));
}
