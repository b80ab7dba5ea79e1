//! Starts the consumer on a thread of its own, because the Kafka client blocks, and passes signals on to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use reckoner_sdk::error::Error;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;

use super::api::Cluster;
use super::arguments::ConsumeArguments;
use super::consumer::Consumer;
use super::settings::{PASSWORD_VARIABLE, Settings};
use crate::output::{Out, count};
use crate::{Exit, Globals};

/// A stop waits this long for brokers that do not answer. Kubernetes kills a process after 30 seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs `usage consume`.
pub async fn run(arguments: ConsumeArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let settings = Settings::new(&arguments, std::env::var(PASSWORD_VARIABLE).ok())?;
    let client = globals.connect().await?;
    let id = client.refresh_routes().await?.cluster;
    let cluster = Cluster { client, id, producer: arguments.producer.to_string(), is_strict: arguments.strict };

    let failed = |error| Error::invalid(format!("cannot start the consumer: {error}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(failed)?;
    let stop = StopFlag(Arc::default());
    let (sender, mut receiver) = oneshot::channel();
    let (runtime, flag, own_out) = (Handle::current(), stop.0.clone(), out.clone());
    let consume = move || {
        let consumer = Consumer::new(arguments, &settings, cluster, runtime, flag, own_out);
        // Nobody listens after a stop that took too long.
        let _ = sender.send(consumer.and_then(|mut consumer| consumer.run()));
    };
    std::thread::Builder::new().name("kafka".to_owned()).spawn(consume).map_err(failed)?;

    let mut has_signal = false;
    let result = loop {
        tokio::select! {
            result = &mut receiver => break result.map_err(|_| Error::invalid("the consumer's thread panicked"))?,
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            () = tokio::time::sleep(STOP_TIMEOUT), if has_signal => {}
        }
        if has_signal {
            out.warn("stopped without leaving the group; the next run reads any uncommitted records again");
            return Ok(Exit::Unavailable);
        }
        stop.0.store(true, Ordering::Relaxed);
        has_signal = true;
    };

    match result {
        Ok(counts) if counts.rejected > 0 && !has_signal => {
            out.say(&format!("{} rejected; see the dead letters", count(counts.rejected as usize, "record")));
            Ok(Exit::Failed)
        }
        Ok(_) => Ok(Exit::Ok),
        // The general hint for this exit code is about nodes, and would mislead if Kafka is unavailable.
        Err(error) if error.retryable() => {
            out.error(&error);
            Ok(Exit::Unavailable)
        }
        Err(error) => Err(error),
    }
}

/// Also stops the thread if a program that embeds the command drops its future.
struct StopFlag(Arc<AtomicBool>);

impl Drop for StopFlag {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
