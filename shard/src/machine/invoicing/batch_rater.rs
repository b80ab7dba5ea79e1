//! Rates one customer after another with the same working memory and shared terms. The bills are those of
//! [`FoldSource::documents`].

use std::cell::RefCell;
use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec::Encoder;
use reckoner_rating::fold::ExpandedTerms;
use reckoner_rating::fold_memory::FoldMemory;
use reckoner_rating::input::{FoldError, FoldInput};
use reckoner_rating::invoicing::kind::Cause;
use reckoner_terms::contract::Contract;

use super::cycle_terms::CycleTerms;
use super::fold_source::{FoldSource, RunDocuments};
use super::shared_terms_cache::TermsCache;
use crate::machine::state::{Blobs, ContractVersion};

#[derive(Default)]
pub struct BatchRater {
    terms: RefCell<TermsCache>,
    memory: FoldMemory,
    pub encoder: Encoder,
}

impl BatchRater {
    /// `blobs` with shared terms, for making the sources that this rater then rates.
    pub fn sharing<'a>(&'a self, blobs: &'a dyn Blobs) -> impl Blobs + 'a {
        SharingBlobs { blobs, terms: &self.terms }
    }

    /// As [`FoldSource::documents`].
    pub fn documents(
        &mut self,
        source: &FoldSource,
        cause: Option<&Cause>,
        documents: (&[BillBody], &[BillBody]),
    ) -> Result<RunDocuments, String> {
        source.documents_with(cause, documents, &mut |input| self.fold(input))
    }

    /// As [`reckoner_rating::fold::fold`].
    pub(in crate::machine) fn fold(&mut self, input: &FoldInput<'_>) -> Result<Vec<BillBody>, FoldError> {
        match self.terms.get_mut().latest().filter(|prepared| prepared.fits(input)) {
            Some(prepared) => prepared.fold(input, &mut self.memory),
            None => ExpandedTerms::of(input).fold(input, &mut self.memory).map(|(bodies, _)| bodies),
        }
    }

    /// Takes the memory of bills that are no longer needed.
    pub fn recycle(&mut self, bodies: Vec<BillBody>) {
        self.memory.recycle(bodies);
    }
}

struct SharingBlobs<'a> {
    blobs: &'a dyn Blobs,
    terms: &'a RefCell<TermsCache>,
}

impl Blobs for SharingBlobs<'_> {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.blobs.catalogue(hash)
    }

    fn contract(&self, version: &ContractVersion) -> Result<Arc<Contract>, Refusal> {
        self.blobs.contract(version)
    }

    fn terms(&self, terms: &CycleTerms<'_>) -> Result<Option<Arc<Contract>>, Refusal> {
        match self.terms.borrow_mut().assign(terms)? {
            Some(prepared) => Ok(prepared.contract.clone()),
            None => self.blobs.terms(terms),
        }
    }
}
