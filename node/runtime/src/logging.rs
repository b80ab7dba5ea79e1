//! The log of a process: standard error, filtered by `RECKONER_LOG`, as text or as JSON (`RECKONER_LOG_FORMAT`); and
//! traces by OTLP where `OTEL_*` says so.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::fmt::Display;
use std::panic::PanicHookInfo;

use anstream::{AutoStream, ColorChoice};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::SdkTracerProvider;
use tracing::{Level, Span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer, Registry};

/// The target of the spans that leave the process.
const TRACES: &str = "reckoner_traces";

/// The target of panics and of the process's own errors in a JSON log. No filter hides it.
const PROCESS: &str = "reckoner_process";

/// Begins to log what `RECKONER_LOG` asks for, else what `default` does. Both are levels, each for all or for one
/// module: `warn,reckoner_raft=debug`. Colours are used on a terminal, unless `NO_COLOR` is set. Must be called inside
/// a tokio runtime.
pub fn start(default: &str) {
    let asked = std::env::var("RECKONER_LOG").ok().and_then(|asked| asked.parse::<Targets>().ok());
    let filter = asked.or_else(|| default.parse().ok()).unwrap_or_default();
    let colours = AutoStream::choice(&std::io::stderr()) != ColorChoice::Never;
    let format = wants_json();
    let is_json = format == Ok(true);

    // Standard error may be gone: that must not end the process either.
    let lines = tracing_subscriber::fmt::layer::<Registry>().with_writer(std::io::stderr).log_internal_errors(false);
    let (lines, filter) = if is_json {
        let lines = lines.json().flatten_event(true).with_span_list(false);
        (Layer::<Registry>::boxed(lines), filter.with_target(PROCESS, Level::ERROR))
    } else {
        (Layer::<Registry>::boxed(lines.with_ansi(colours)), filter)
    };
    let provider = exporter();
    let traces = provider.as_ref().ok().and_then(Option::as_ref).map(|provider| {
        let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("reckoner"));
        layer.with_filter(Targets::new().with_target(TRACES, Level::INFO))
    });
    // An absent layer would ask for every span, and each call would then create one.
    let subscriber = tracing_subscriber::registry().with(lines.with_filter(filter));
    match traces {
        Some(traces) => subscriber.with(traces).init(),
        None => subscriber.init(),
    }

    if is_json {
        std::panic::set_hook(Box::new(log_panic));
    }
    for problem in format.err().into_iter().chain(provider.err()) {
        report_error(&problem);
    }
}

/// Writes an error to standard error in the log's format, whatever the filter says. Call [`start`] first.
pub fn report_error(error: &dyn Display) {
    if wants_json() == Ok(true) {
        tracing::error!(target: PROCESS, "{error}");
    } else {
        eprintln!("reckoner: {error}");
    }
}

fn wants_json() -> Result<bool, String> {
    let format = std::env::var_os("RECKONER_LOG_FORMAT").unwrap_or_default();
    match &*format.to_string_lossy() {
        "" | "text" => Ok(false),
        "json" => Ok(true),
        other => Err(format!("RECKONER_LOG_FORMAT is '{other}', but must be 'text' or 'json'; logging as text")),
    }
}

fn log_panic(panic: &PanicHookInfo<'_>) {
    let (trace, thread) = (Backtrace::capture(), std::thread::current());
    let backtrace = (trace.status() == BacktraceStatus::Captured).then(|| trace.to_string());
    tracing::error!(target: PROCESS, thread = thread.name(), backtrace = backtrace.as_deref(), "{panic}");
}

/// The span of one call, within the caller's trace if it names one.
pub fn span_of(call: &str, headers: &http::HeaderMap) -> Span {
    let request_id = tracing::field::Empty;
    let span = tracing::info_span!(target: TRACES, "call", otel.name = call, otel.kind = "server", request_id);
    if let Some(parent) =
        headers.get("traceparent").and_then(|value| value.to_str().ok()).filter(|_| !span.is_disabled())
    {
        let carrier = std::collections::HashMap::from([("traceparent".to_owned(), parent.to_owned())]);
        // It fails where only the log wants the span.
        let _ = span.set_parent(TraceContextPropagator::new().extract(&carrier));
    }
    span
}

/// Sends spans by OTLP over gRPC. The library reads the other `OTEL_*` variables itself.
fn exporter() -> Result<Option<SdkTracerProvider>, String> {
    let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    let is_wanted = is_set("OTEL_EXPORTER_OTLP_ENDPOINT") || is_set("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT");
    if !is_wanted || std::env::var("OTEL_SDK_DISABLED").is_ok_and(|value| value == "true") {
        return Ok(None);
    }
    let exporter = opentelemetry_otlp::SpanExporter::builder().with_tonic().build();
    let exporter = exporter.map_err(|error| format!("cannot export traces: {error}"))?;
    let resource = Resource::builder();
    let resource = if is_set("OTEL_SERVICE_NAME") { resource } else { resource.with_service_name("reckoner") };
    Ok(Some(SdkTracerProvider::builder().with_resource(resource.build()).with_batch_exporter(exporter).build()))
}
