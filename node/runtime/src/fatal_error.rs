//! The error after which a node cannot go on.

use std::sync::Arc;

use tokio::sync::watch;

/// Whether the node can go on. Once it cannot, it stops: what was acknowledged could otherwise be lost.
#[derive(Clone)]
pub struct FatalError(Arc<watch::Sender<Option<StopReason>>>);

/// Why a node has to stop.
struct StopReason {
    reason: String,
    /// It does not belong to its cluster any more: starting it again would not help.
    is_fenced: bool,
}

impl Default for FatalError {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(None)))
    }
}

impl FatalError {
    /// The node has to stop. The first reason stands.
    pub fn raise(&self, reason: &str) {
        self.end(reason, false);
    }

    /// The node has to stop, and must not be started from its directory again.
    pub fn fence(&self, reason: &str) {
        self.end(reason, true);
    }

    fn end(&self, reason: &str, is_fenced: bool) {
        self.0.send_if_modified(|fatal_error| {
            let first = fatal_error.is_none();
            if first {
                tracing::error!(reason, "the node is stopping because of a fatal error");
                *fatal_error = Some(StopReason { reason: reason.to_owned(), is_fenced });
            }
            first
        });
    }

    /// Why it has to stop, if it has to.
    pub fn reason(&self) -> Option<String> {
        self.0.borrow().as_ref().map(|raised| raised.reason.clone())
    }

    /// Whether it must not be started from its directory again.
    pub fn is_fenced(&self) -> bool {
        self.0.borrow().as_ref().is_some_and(|raised| raised.is_fenced)
    }

    /// Returns when the node has to stop, with the reason.
    pub async fn wait(&self) -> String {
        let mut seen = self.0.subscribe();
        // The sender lives as long as this handle.
        let _ = seen.wait_for(Option::is_some).await.map(|_| ());
        self.reason().unwrap_or_default()
    }
}
