//! Starts tasks. The runtime's machinery is compiled once for every type of future that it is given, some 15 kB each;
//! boxed futures share it.

use futures::FutureExt as _;
use tokio::task::JoinHandle;

/// As `tokio::spawn`.
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}
