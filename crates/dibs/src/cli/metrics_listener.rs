//! Serves `/metrics` for commands that have no HTTP server.

use std::{net::SocketAddr, sync::Arc};

use anyhow::Context;
use axum::{
    Router,
    http::{StatusCode, header::CONTENT_TYPE},
    routing::get,
};
use tokio::net::TcpListener;

/// Serves the Prometheus text that `render` returns, in the background.
pub(super) async fn serve(
    address: SocketAddr,
    render: impl Fn() -> String + Send + Sync + 'static,
) -> anyhow::Result<()> {
    let listener = TcpListener::bind(address).await;
    let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
    eprintln!("metrics are at http://{}/metrics", listener.local_addr()?);

    let render: Arc<dyn Fn() -> String + Send + Sync> = Arc::new(render);
    let metrics = async move || ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], render());
    let router = Router::new()
        .route("/metrics", get(metrics))
        .fallback(async || (StatusCode::NOT_FOUND, "the metrics are at /metrics\n"));
    tokio::spawn(axum::serve(listener, router).into_future());
    Ok(())
}
