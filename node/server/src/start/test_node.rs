//! Prepares a node for testing: its clock, and a sandbox that shares the clock.

use std::sync::Arc;

use reckoner_core::base::time::SECOND;
use reckoner_integrations::sandbox::{self, Faults, Sandbox, SandboxArguments};
use reckoner_runtime::clock::Clock as _;
use reckoner_runtime::config::{BadSetting, Config};
use reckoner_runtime::test_clock::TestClock;

/// Starts a sandbox and makes it the payment provider, unless the settings name one.
pub(crate) async fn start_sandbox(config: &mut Config, clock: Arc<TestClock>) -> Result<Option<Sandbox>, BadSetting> {
    if config.payment_provider.is_some() {
        tracing::warn!(
            "the payment provider does not follow the test clock, and rejects payments whose deadline has passed in real \
             time; unset `payment_provider` to use the node's own sandbox"
        );
        return Ok(None);
    }
    let (listen, book) = (([127, 0, 0, 1], 0).into(), config.data_dir.join("sandbox-book.jsonl"));
    let arguments = SandboxArguments { listen, book, faults: Faults::default() };
    let sandbox = sandbox::start(arguments, Arc::new(move || clock.now().0 / SECOND)).await;
    let sandbox = sandbox.map_err(|message| BadSetting { setting: "--test-clock", message })?;
    config.payment_provider = Some(format!("http://{}", sandbox.address()));
    config.payment_provider_pages = true;
    Ok(Some(sandbox))
}
