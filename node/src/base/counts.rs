//! What a node counts on the way, for its metrics. What it knows anyway is read when the page is asked for.

use prometheus::{Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, Opts, Registry, core::Collector};
use reckoner_shard::machine::command::Verdict;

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
    pub provider_calls: IntCounterVec,
    pub webhooks: IntCounterVec,
    pub double_folds: IntCounter,
    pub writer_differences: IntCounter,
}

impl Default for Counts {
    fn default() -> Self {
        let registry = Registry::new();
        let counter = |name: &str, help: &str| register(&registry, IntCounter::new(name, help));
        let durations = |name: &str, help: &str| HistogramOpts::new(name, help).buckets(BOUNDS.into());
        let histogram = |name, help| register(&registry, Histogram::with_opts(durations(name, help)));
        let labelled =
            |name: &str, help: &str, labels| register(&registry, IntCounterVec::new(Opts::new(name, help), labels));
        let calls =
            HistogramVec::new(durations("reckoner_call_seconds", "until a call begins to be answered"), &["call"]);
        Counts {
            verdicts: labelled(
                "reckoner_usage_verdicts_total",
                "records by what became of them",
                &["verdict", "reason"],
            ),
            calls: labelled("reckoner_calls_total", "public calls, by gRPC and HTTP", &["call", "status", "who"]),
            call_seconds: register(&registry, calls),
            bills: counter("reckoner_bills_issued_total", "bills that were issued while this node led their shard"),
            provider_calls: labelled("reckoner_provider_calls_total", "calls to the provider", &["call", "answer"]),
            webhooks: labelled("reckoner_webhooks_total", "webhooks that were sent", &["answer"]),
            double_folds: counter("reckoner_plain_bills_compared_total", "plain bills that were made in both ways"),
            writer_differences: counter("reckoner_plain_bills_different_total", "those that differed: a defect"),
            batches: counter("reckoner_usage_batches_total", "batches answered with verdicts"),
            records: counter("reckoner_usage_records_total", "records in those batches, whatever their verdicts"),
            answered: histogram(
                "reckoner_usage_batch_seconds",
                "on the leader: from a batch's admission to its verdicts",
            ),
            flushes: histogram("reckoner_log_flush_seconds", "from a change of the log to the end of its flush"),
            full: counter("reckoner_usage_batches_without_room_total", "batches refused since there was no room"),
            differences: counter("reckoner_check_differences_total", "checks that found this node's replica different"),
            mended: counter("reckoner_bills_mended_total", "bills and archives that were damaged or missing here"),
            registry,
        }
    }
}

impl Counts {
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
