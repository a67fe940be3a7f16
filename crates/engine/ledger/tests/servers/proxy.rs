//! A TCP proxy that loses the answer to a COMMIT.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// Forwards connections to a server.
pub(crate) struct Proxy {
    pub(crate) port: u16,
    /// Breaks the connection after the next COMMIT was sent to the server.
    pub(crate) lose_next_commit: Arc<AtomicBool>,
}

impl Proxy {
    pub(crate) async fn start(port: u16) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Proxy { port: listener.local_addr().unwrap().port(), lose_next_commit: Arc::default() };
        let lose = proxy.lose_next_commit.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                tokio::spawn(forward(client, server, lose.clone()));
            }
        });
        proxy
    }
}

async fn forward(mut client: TcpStream, mut server: TcpStream, lose: Arc<AtomicBool>) {
    let (mut request, mut response) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let Ok(length @ 1..) = read else { return };
                let sent = &request[..length];
                if server.write_all(sent).await.is_err() {
                    return;
                }
                // PostgreSQL ends the text of a query with a zero.
                let is_commit = sent.ends_with(b"COMMIT") || sent.ends_with(b"COMMIT\0");
                if is_commit && lose.swap(false, Ordering::AcqRel) {
                    // The response shows that the server has committed. The client never gets it.
                    let _ = server.read(&mut response).await;
                    return;
                }
            }
            read = server.read(&mut response) => {
                let Ok(length @ 1..) = read else { return };
                if client.write_all(&response[..length]).await.is_err() {
                    return;
                }
            }
        }
    }
}
