//! Starts tasks. The runtime's machinery is compiled once for every type of future that it is given, some 15 kB each;
//! boxed futures share it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use futures::FutureExt as _;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::error::Error;

type Job = Box<dyn FnOnce() + Send>;

/// Where work is done that may take seconds. A command does it in place; a node has threads for it.
#[derive(Clone)]
pub struct Offload(Arc<dyn Fn(Job) + Send + Sync>);

impl Offload {
    pub fn in_place() -> Offload {
        Offload::to(|job| job())
    }

    /// `start` runs each job once.
    pub fn to(start: impl Fn(Job) + Send + Sync + 'static) -> Offload {
        Offload(Arc::new(start))
    }

    /// The result of a job. A panic ends the job and nothing else.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let (give, take) = oneshot::channel();
        self.0(Box::new(move || {
            if !give.is_closed() {
                let _ = give.send(catch_unwind(AssertUnwindSafe(job)).ok());
            }
        }));
        take.await.ok().flatten().unwrap_or_else(|| Err(Error::unavailable("the task was aborted; try again")))
    }
}

/// As `tokio::spawn`.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}
