//! Serves `/metrics` for commands that have no HTTP server.

use std::{io, net::SocketAddr, time::Duration};

use anyhow::Context;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    time::{sleep, timeout},
};

/// Time limit for a request and its response.
const TIME_LIMIT: Duration = Duration::from_secs(5);
/// Delay after a connection could not be accepted, for example without a free file descriptor.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
/// Longest request line with its headers, in bytes.
const REQUEST_BYTES: u64 = 16 * 1024;

/// Serves the Prometheus text that `render` returns, in the background.
pub(super) async fn serve(
    address: SocketAddr,
    render: impl Fn() -> String + Send + Sync + 'static,
) -> anyhow::Result<()> {
    let listener = TcpListener::bind(address).await;
    let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
    eprintln!("metrics are at http://{}/metrics", listener.local_addr()?);
    tokio::spawn(answer_all(listener, render));
    Ok(())
}

/// Answers one request after the other. A monitoring system sends one every few seconds.
async fn answer_all(listener: TcpListener, render: impl Fn() -> String) {
    loop {
        match listener.accept().await {
            // An error concerns the client only.
            Ok((stream, _)) => drop(timeout(TIME_LIMIT, answer(stream, &render)).await),
            Err(_) => sleep(ACCEPT_RETRY).await,
        }
    }
}

async fn answer(mut stream: TcpStream, render: impl Fn() -> String) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut request = BufReader::new(reader.take(REQUEST_BYTES)).lines();
    let path = request.next_line().await?.unwrap_or_default();
    while request.next_line().await?.is_some_and(|header| !header.is_empty()) {}
    let path = path.split(' ').nth(1).and_then(|target| target.split('?').next()).unwrap_or_default();
    let (status, body) = match path {
        "/metrics" => ("200 OK", render()),
        _ => ("404 Not Found", "the metrics are at /metrics\n".to_owned()),
    };
    let answer = format!(
        "HTTP/1.1 {status}\r\ncontent-type: text/plain; version=0.0.4; charset=utf-8\r\ncontent-length: {}\r\n\
         connection: close\r\n\r\n{body}",
        body.len()
    );
    writer.write_all(answer.as_bytes()).await?;
    writer.shutdown().await
}
