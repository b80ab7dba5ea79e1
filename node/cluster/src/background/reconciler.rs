//! The actor behind all loops that make things what they should be: a look finds what there is to do and takes the next
//! step, and every step is safe to repeat. It looks again when it is woken, and after a while in any case; one look
//! ends before the next begins.

use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorCell, ActorProcessingErr, ActorRef, SpawnErr};
use reckoner_sdk::task;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::timeout;

use crate::metadata::state::MetaState;

/// What one such loop looks after.
pub trait Reconcile: Sized + Send + Sync + 'static {
    type Arguments: Send + 'static;

    /// Begins, and says what wakes it.
    fn begin(arguments: Self::Arguments) -> (Self, Wake);

    /// Takes the steps that are due; answers how soon to look again when nothing wakes it.
    fn look(&mut self) -> impl Future<Output = Duration> + Send;
}

/// What makes a loop look at once.
pub struct Wake {
    pub asked: Arc<Notify>,
    /// The cluster's tables, where it follows them.
    pub tables: Option<watch::Receiver<Arc<MetaState>>>,
}

impl Wake {
    async fn woken(&mut self) {
        let changed = async {
            if let Some(tables) = &mut self.tables
                && tables.changed().await.is_ok()
            {
                return;
            }
            std::future::pending().await
        };
        tokio::select! {
            () = changed => (),
            () = self.asked.notified() => (),
        }
    }
}

/// Asks for a look, which answers how soon the next is due.
pub struct Look {
    again: oneshot::Sender<Duration>,
}

pub struct Reconciler<R>(PhantomData<fn() -> R>);

impl<R: Reconcile> Reconciler<R> {
    /// Starts a loop under a supervisor.
    ///
    /// # Errors
    /// ractor's, when the supervisor has ended.
    pub async fn start(arguments: R::Arguments, supervisor: ActorCell) -> Result<ActorCell, SpawnErr> {
        let (actor, _) = Actor::spawn_linked(None, Self(PhantomData), arguments, supervisor).await?;
        Ok(actor.get_cell())
    }
}

impl<R: Reconcile> Actor for Reconciler<R> {
    type Msg = Look;
    type State = R;
    type Arguments = R::Arguments;

    async fn pre_start(&self, myself: ActorRef<Look>, arguments: R::Arguments) -> Result<R, ActorProcessingErr> {
        let (state, mut wake) = R::begin(arguments);
        task::spawn(async move {
            loop {
                let (again, looked) = oneshot::channel();
                if myself.send_message(Look { again }).is_err() {
                    return;
                }
                // Unanswered when the actor ended meanwhile.
                let Ok(again) = looked.await else { return };
                // Woken or not, the next look is due.
                let _ = timeout(again, wake.woken()).await;
            }
        });
        Ok(state)
    }

    async fn handle(&self, _myself: ActorRef<Look>, look: Look, state: &mut R) -> Result<(), ActorProcessingErr> {
        let again = state.look().await;
        // The asker is gone only when the actor is.
        let _ = look.again.send(again);
        Ok(())
    }
}
