//! The yardsticks of `cargo xtask bench http`: servers that answer every request with the same few bytes and do nothing else.
//!
//! | `constant KIND ADDR` | |
//! | --- | --- |
//! | `axum` | routes with axum |
//! | `hyper` | hyper alone |
//! | `per-core` | hyper, with a runtime and a listener for each core |
//! | `loop` | answers each read without looking at it. No server on tokio can be faster |

use std::{convert::Infallible, io, net::SocketAddr};

use axum::{Router, routing::post};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpSocket, TcpStream},
    runtime::Builder,
};

const BODY: &str = r#"{"type":"urn:dibs:problem:sold_out","title":"Sold out","status":409}"#;

fn main() -> io::Result<()> {
    let args: Vec<String> = std::env::args().collect();
    let [_, kind, address] = args.as_slice() else {
        panic!("usage: constant axum|hyper|per-core|loop ADDR:PORT");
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
    serve: fn(TcpStream) -> F,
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
        Ok::<_, Infallible>(Response::new(Full::new(Bytes::from_static(BODY.as_bytes()))))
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
