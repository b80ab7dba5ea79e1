//! `cluster clock`: shows or advances the clock of a test node.

use clap::Args;
use reckoner_core::base::time::{DAY, SECOND, Timestamp};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{AdvanceTestClockRequest, ShowTestClockRequest};
use serde_json::json;

use crate::output::Out;
use crate::{Exit, Globals};

#[derive(Args, Clone, Debug)]
pub struct ClockArguments {
    /// Advance the clock to this day or RFC 3339 time, and wait for the work that falls due
    #[arg(long, value_name = "TIME")]
    to: Option<String>,
    /// Advance the clock by this many days. With 0, only wait for the work that is due now
    #[arg(long, value_name = "N", conflicts_with = "to")]
    days: Option<u16>,
}

pub(super) async fn run(arguments: ClockArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let mut reply = client.show_test_clock(ShowTestClockRequest::default()).await?;
    let later = |days: u16| Timestamp(reply.now_ns.saturating_add(i64::from(days) * DAY)).to_string();
    if let Some(to) = arguments.to.or(arguments.days.map(later)) {
        let request = AdvanceTestClockRequest { to };
        reply = client.advance_test_clock(request.clone()).await?;
        while reply.state == "running" {
            out.say(&format!("still advancing, at {} {}", Timestamp(reply.now_ns).date(), reply.waiting_for));
            reply = client.advance_test_clock(request.clone()).await?;
        }
    }
    let now = Timestamp(reply.now_ns - reply.now_ns % SECOND);
    if out.is_json() {
        out.json(&json!({ "now": now, "payment_provider": reply.payment_provider }));
    }
    out.line(&format!("the test clock shows {now}"));
    Ok(Exit::Ok)
}
