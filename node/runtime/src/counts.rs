//! What a node counts on the way, for its metrics. What it knows anyway is read when the page is asked for.

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry, core::Collector};
use reckoner_core::usage::verdict::Verdict;
use reckoner_shard::machine::authorization::holds::UnheldRecords;

use crate::producer_activity::ProducerActivity;

/// Upper bounds of the buckets of durations, in seconds: from a fast disk to an election.
const BOUNDS: [f64; 12] = [0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 2.0, 5.0];

/// What a node did since it started. The help text of each says what it counts.
pub struct Counts {
    pub registry: Registry,
    pub batches: IntCounter,
    pub records: IntCounter,
    pub answered: Histogram,
    pub flushes: Histogram,
    pub full: IntCounter,
    pub differences: IntCounter,
    pub mended: IntCounter,
    pub verdicts: IntCounterVec,
    pub calls: IntCounterVec,
    pub call_seconds: HistogramVec,
    pub bills: IntCounter,
    pub authorizations: IntCounterVec,
    pub unheld_records: IntCounterVec,
    pub provider_calls: IntCounterVec,
    pub webhooks: IntCounterVec,
    pub mail: IntCounterVec,
    pub revenue_bills: IntCounter,
    pub double_folds: IntCounter,
    pub writer_differences: IntCounter,
    pub producers: ProducerActivity,
}

impl Default for Counts {
    fn default() -> Self {
        let registry = Registry::new();
        let counter = |name: &str, help: &str| register(&registry, IntCounter::new(name, help));
        let durations = |name: &str, help: &str| HistogramOpts::new(name, help).buckets(BOUNDS.into());
        let histogram = |name, help| register(&registry, Histogram::with_opts(durations(name, help)));
        let labelled =
            |name: &str, help: &str, labels| register(&registry, IntCounterVec::new(Opts::new(name, help), labels));
        let calls = HistogramVec::new(
            durations("reckoner_call_seconds", "time until the response to a call starts"),
            &["call"],
        );
        Counts {
            verdicts: labelled(
                "reckoner_usage_verdicts_total",
                "usage records, by ingest result",
                &["verdict", "reason"],
            ),
            calls: labelled("reckoner_calls_total", "public API calls over gRPC and HTTP", &["call", "status", "who"]),
            authorizations: labelled(
                "reckoner_authorizations_total",
                "authorizations, by the reason of a denial",
                &["result"],
            ),
            unheld_records: labelled(
                "reckoner_unheld_records_total",
                "records of customers with authorizations that this node counted above their hold or without one",
                &["hold"],
            ),
            call_seconds: register(&registry, calls),
            bills: counter("reckoner_bills_issued_total", "bills issued while this node was their shard's leader"),
            provider_calls: labelled(
                "reckoner_provider_calls_total",
                "calls to the payment provider",
                &["call", "answer"],
            ),
            webhooks: labelled("reckoner_webhooks_total", "webhook delivery attempts", &["answer"]),
            mail: labelled("reckoner_mail_total", "attempts to send an email", &["result"]),
            revenue_bills: counter("reckoner_revenue_bills_total", "bills added to the stored revenue totals"),
            double_folds: counter("reckoner_plain_bills_compared_total", "cross-checked bills of plain customers"),
            writer_differences: counter(
                "reckoner_plain_bills_different_total",
                "cross-checked bills that differed, which is a bug",
            ),
            batches: counter("reckoner_usage_batches_total", "usage batches that received ingest results"),
            records: counter(
                "reckoner_usage_records_total",
                "records in processed usage batches, whatever their result",
            ),
            answered: histogram(
                "reckoner_usage_batch_seconds",
                "time that the leader takes to process a usage batch, from receiving the batch to returning its \
                 ingest results",
            ),
            flushes: histogram("reckoner_log_flush_seconds", "time from a log write until it is flushed to disk"),
            full: counter("reckoner_usage_batches_without_room_total", "usage batches rejected for lack of capacity"),
            differences: counter(
                "reckoner_check_differences_total",
                "consistency checks that this node's replica failed",
            ),
            mended: counter("reckoner_bills_mended_total", "bills and archives found damaged or missing on this node"),
            producers: ProducerActivity::default(),
            registry,
        }
    }
}

impl Counts {
    pub fn add_unheld(&self, UnheldRecords { above_hold, without_hold }: UnheldRecords) {
        for (hold, records) in [("exceeded", above_hold), ("missing", without_hold)] {
            if records > 0 {
                self.unheld_records.with_label_values(&[hold]).inc_by(records);
            }
        }
    }

    /// So many records got this verdict.
    pub fn add_verdicts(&self, verdict: &Verdict, records: u64) {
        let reason = if let Verdict::Refused(refusal) = verdict { refusal.reason.code() } else { String::new() };
        self.verdicts.with_label_values(&[verdict.word(), &reason]).inc_by(records);
    }
}

/// Names and labels are the program's own, so a refusal is a defect.
pub fn register<M: Collector + Clone + 'static>(registry: &Registry, metric: prometheus::Result<M>) -> M {
    let metric = metric.expect("a metric has a valid name");
    registry.register(Box::new(metric.clone())).expect("a metric is registered once");
    metric
}
