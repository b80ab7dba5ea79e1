//! The provider's objects that could not be read. The position in the transaction log moves past them, and they stay
//! in the exception queue until a later read succeeds.

use std::collections::BTreeMap;

use rand::seq::SliceRandom as _;
use reckoner_integrations::provider::{BookPage, Provider};
use reckoner_integrations::stripe::owner::ProviderMark;

use crate::metadata::commerce::CommerceChange;
use crate::routing::context::Context;

/// With more, the position stays, so that no object is forgotten.
const UNREAD_MAX: usize = 500;

/// Retries stop once so many in a row have failed, because each may take long.
const RETRY_BATCH: usize = 8;

/// The key under which a whole page is listed.
const PAGE_KEY: &str = "";

/// The list as one read of a page changes it.
pub struct UnreadObjects {
    stored: BTreeMap<String, String>,
    current: BTreeMap<String, String>,
    /// The provider has objects of its own.
    is_kept: bool,
}

impl UnreadObjects {
    pub fn of(context: &Context, provider: &dyn Provider) -> UnreadObjects {
        let is_kept = provider.has_own_ids();
        let stored = context.meta.state().commerce().book_unread.clone();
        UnreadObjects { current: stored.clone(), stored, is_kept }
    }

    /// Adds the objects that can be read again to a page, and takes its unread ones. Returns why the position must
    /// stay, if it must.
    pub async fn update(&mut self, provider: &dyn Provider, page: &mut BookPage) -> Option<String> {
        self.current.remove(PAGE_KEY);
        let (new, most) = (std::mem::take(&mut page.unread), if self.is_kept { UNREAD_MAX } else { 0 });
        if !self.current.is_empty() && (page.is_end || self.current.len() + new.len() > most) {
            self.retry(provider, page).await;
        }
        if self.current.len() + new.keys().filter(|id| !self.current.contains_key(*id)).count() > most {
            return new.into_values().next();
        }
        self.current.extend(new);
        None
    }

    async fn retry(&mut self, provider: &dyn Provider, page: &mut BookPage) {
        // In a fixed order, objects that always fail would hide those behind them.
        let mut ids: Vec<String> = self.current.keys().cloned().collect();
        ids.shuffle(&mut rand::rng());
        let newer_cards = std::mem::take(&mut page.cards);
        for batch in ids.chunks(RETRY_BATCH) {
            let mut part = provider.read_again(batch).await;
            let has_failed = part.unread.len() == batch.len();
            self.current.retain(|id, _| !batch.contains(id));
            self.current.append(&mut part.unread);
            page.append(part);
            if has_failed {
                break;
            }
        }
        page.cards.extend(newer_cards);
    }

    /// Lists a page that has failed as a whole. Returns whether the list has to be stored.
    pub fn add_page(&mut self, problem: &str) -> bool {
        self.current.insert(PAGE_KEY.to_owned(), format!("{problem:.800}"));
        self.is_kept && self.current != self.stored
    }

    /// The change that stores a new position with this list. The first one also gives the cluster its mark.
    pub fn book_read(self, context: &Context, (after, until): (u64, u64), problems: Vec<String>) -> CommerceChange {
        let state = context.meta.state();
        let mark = (self.is_kept && state.commerce().provider_mark.is_none()).then(|| {
            let has_history = after > 0 || !state.commerce().restores.is_empty();
            ProviderMark { nonce: rand::random(), since: context.clock.now(), has_history }
        });
        let unread = Some(self.current).filter(|current| *current != self.stored);
        CommerceChange::BookRead { after, until, problems, unread, mark }
    }
}
