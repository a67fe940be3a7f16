//! The yardsticks of `cargo xtask bench http`: servers that answer every request with the same few bytes and
//! do nothing else.
//!
//! | `constant KIND ADDR` | |
//! | --- | --- |
//! | `axum` | routes with axum |
//! | `hyper` | hyper alone |
//! | `per-core` | hyper, with a runtime and a listener for each core |
//! | `loop` | answers each read without looking at it. No server on tokio can be faster |
//! | `durable` | like `loop`, but first syncs a record for each read. Its response is as long as a win |

use std::{
    fs::File,
    io,
    net::SocketAddr,
    os::unix::fs::FileExt,
    sync::mpsc,
    time::{Duration, Instant},
};

use axum::{Router, routing::post};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    runtime::Builder,
    sync::oneshot,
};

const BODY: &str = r#"{"type":"urn:dibs:problem:sold_out","title":"Sold out","status":409}"#;
/// Size of the record of a claim, in bytes.
const RECORD_BYTES: usize = 64;
/// Size of the body of a win with its receipt, in bytes.
const WIN_BYTES: usize = 800;
/// Size of the file of `durable`. It is written before, so that a sync changes no metadata.
const FILE_BYTES: usize = 16 << 20;
/// Time between two syncs. More frequent ones take the processor from the requests.
const PACE: Duration = Duration::from_millis(1);

fn main() -> io::Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let [_, kind, address] = args.as_slice() else {
        panic!("usage: constant axum|hyper|per-core|loop|durable ADDR:PORT");
    };
    let mut runtime =
        if kind == "per-core" { Builder::new_current_thread() } else { Builder::new_multi_thread() };
    runtime.enable_all().build()?.block_on(async {
        let listener = listen(address.parse().map_err(io::Error::other)?)?;
        let address = listener.local_addr()?;
        println!("constant {kind} is listening on http://{address}");
        match &**kind {
            "axum" => {
                // The body is read, as any server that uses it must.
                let app = Router::new().route("/v1/campaigns/{id}/claims", post(|_: Bytes| async { BODY }));
                axum::serve(listener, app).await
            }
            "loop" => accept(listener, with_loop).await,
            "durable" => {
                let log = start_log()?;
                accept(listener, |stream| with_sync(stream, log.clone())).await
            }
            "per-core" => {
                for _ in 1..std::thread::available_parallelism()?.get() {
                    let runtime = Builder::new_current_thread().enable_all().build()?;
                    std::thread::spawn(move || {
                        runtime.block_on(async { accept(listen(address)?, with_hyper).await })
                    });
                }
                accept(listener, with_hyper).await
            }
            _ => accept(listener, with_hyper).await,
        }
    })
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseport(true)?;
    socket.bind(address)?;
    socket.listen(1_024)
}

async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    serve: impl Fn(TcpStream) -> F,
) -> io::Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        stream.set_nodelay(true)?;
        tokio::spawn(serve(stream));
    }
}

async fn with_hyper(stream: TcpStream) {
    let service = service_fn(|request: Request<Incoming>| async {
        let _ = request.into_body().collect().await;
        Ok::<_, !>(Response::new(Full::new(Bytes::from_static(BODY.as_bytes()))))
    });
    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

async fn with_loop(mut stream: TcpStream) {
    let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{BODY}", BODY.len());
    let mut request = [0; 1_024];
    while matches!(stream.read(&mut request).await, Ok(1..))
        && stream.write_all(response.as_bytes()).await.is_ok()
    {}
}

/// Takes the callers that wait for the next sync.
type Log = mpsc::Sender<oneshot::Sender<()>>;

/// Starts a thread that syncs the records of all waiting callers together, in the current folder.
fn start_log() -> io::Result<Log> {
    let (file, bytes) = (File::create("records")?, vec![1; FILE_BYTES]);
    for (page, at) in bytes.chunks(4_096).zip((0..).step_by(4_096)) {
        file.write_all_at(page, at)?;
    }
    file.sync_all()?;
    let (log, callers): (Log, _) = mpsc::channel();
    let runtime = tokio::runtime::Handle::current();
    std::thread::spawn(move || {
        let mut position = 0;
        while let Ok(first) = callers.recv() {
            let begun = Instant::now();
            let group: Vec<_> = [first].into_iter().chain(callers.try_iter()).collect();
            let records = &bytes[..group.len() * RECORD_BYTES];
            file.write_all_at(records, position as u64)
                .and_then(|()| file.sync_data())
                .expect("the disk works");
            position = (position + records.len()) % FILE_BYTES;
            runtime.spawn(async { group.into_iter().for_each(|caller| _ = caller.send(())) });
            std::thread::sleep(PACE.saturating_sub(begun.elapsed()));
        }
    });
    Ok(log)
}

async fn with_sync(mut stream: TcpStream, log: Log) {
    let response = format!("HTTP/1.1 201 Created\r\ncontent-length: {WIN_BYTES}\r\n\r\n{BODY:WIN_BYTES$}");
    let mut request = [0; 1_024];
    while matches!(stream.read(&mut request).await, Ok(1..)) {
        let (caller, synced) = oneshot::channel();
        if log.send(caller).is_err()
            || synced.await.is_err()
            || stream.write_all(response.as_bytes()).await.is_err()
        {
            return;
        }
    }
}
