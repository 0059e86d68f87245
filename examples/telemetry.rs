//! Propagates an OpenTelemetry trace through a gateway, a job and a nested call.

use std::io::Write as _;

use nacp::{HandlerError, Headers, JobContext, NApp};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider};
use tracing::{Instrument as _, Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

/// Returns headers that carry the current trace context.
fn headers() -> Headers {
    let mut headers = Headers::new();
    TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
    headers
}

/// Makes `span` a child of the caller's span.
fn continued(span: Span, headers: &Headers) -> Span {
    // A failure to link the span must not fail the request.
    let _ = span.set_parent(TraceContextPropagator::new().extract(headers));
    span
}

async fn render(ctx: JobContext, film: String) -> Result<String, HandlerError> {
    let span = continued(info_span!("render", film), ctx.headers());
    let storing = async {
        let storing = ctx.napp().request("store", "keep", &film).within(&ctx);
        Ok(storing.headers(headers()).await?)
    };
    storing.instrument(span).await
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    // In production, use an exporter from `opentelemetry-otlp`.
    let exported = InMemorySpanExporter::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(exported.clone());
    let provider = provider.build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("films"));
    tracing_subscriber::registry().with(layer).init();

    let gateway = NApp::builder("gateway").gateway().listen("127.0.0.1:0");
    let gateway = gateway.start().await?;
    let keep = async |ctx: nacp::AbilityContext, film: String| {
        let span = continued(info_span!("keep", film), ctx.headers());
        Ok::<_, HandlerError>(span.in_scope(|| format!("/films/{film}")))
    };
    let store = NApp::builder("store").ability("keep", keep).start().await?;
    let worker = NApp::builder("worker")
        .job("render", render)
        .start()
        .await?;
    let client = NApp::builder("client").start().await?;
    for app in [&store, &worker, &client] {
        app.connect(format!("gateway@{}", gateway.listen_addrs()[0]))
            .await?;
    }

    let ordering = async {
        let ordered = client
            .run("worker", "render", "metropolis")
            .headers(headers());
        ordered.await?.response::<String>().await
    };
    let path = ordering.instrument(info_span!("order")).await?;

    let mut out = std::io::stdout();
    writeln!(out, "{path}")?;
    let spans = exported.get_finished_spans()?;
    for span in spans
        .iter()
        .filter(|span| ["order", "render", "keep"].contains(&&*span.name))
    {
        writeln!(out, "{} {}", span.span_context.trace_id(), span.name)?;
    }
    Ok(())
}
