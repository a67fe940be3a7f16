//! How `dibs erase` reaches the server that uses a data folder.
//!
//! The socket has an abstract name (unix(7)) made from the folder, so the command cannot reach another server by mistake. Such a
//! socket has no permissions. Both ends therefore check that the other one belongs to the same user.

use std::{
    io::{self, Write},
    os::{
        linux::net::SocketAddrExt,
        unix::{fs::MetadataExt, net},
    },
    path::Path,
    time::Duration,
};

use anyhow::{Context, anyhow, ensure};
use dibs_erasure::{Erased, Request};
use futures_util::future::BoxFuture;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream},
};

use crate::error::message;

/// More than a command line can have.
const REQUEST_BYTES: u64 = 16 << 20;
/// Time to send a request or to read an answer.
const TIMEOUT: Duration = Duration::from_secs(5);

fn address(folder: &Path) -> io::Result<net::SocketAddr> {
    let folder = folder.metadata()?;
    net::SocketAddr::from_abstract_name(format!("dibs-erase-{}-{}", folder.dev(), folder.ino()))
}

fn is_own(stream: &UnixStream) -> bool {
    stream.peer_cred().is_ok_and(|peer| peer.uid() == rustix::process::geteuid().as_raw())
}

/// Connects to the server of a folder. `None` if there is none.
pub fn connect(folder: &Path) -> io::Result<Option<UnixStream>> {
    let Ok(stream) = net::UnixStream::connect_addr(&address(folder)?) else { return Ok(None) };
    stream.set_nonblocking(true)?;
    Ok(Some(UnixStream::from_std(stream)?).filter(is_own))
}

/// Sends a request and waits until the server has erased.
pub fn ask(mut server: UnixStream, request: &Request) -> BoxFuture<'_, anyhow::Result<Erased>> {
    Box::pin(async move {
        let exchange = async {
            server.write_all(&serde_json::to_vec(request)?).await?;
            server.shutdown().await?;
            let mut answer = Vec::new();
            server.read_to_end(&mut answer).await?;
            io::Result::Ok(serde_json::from_slice::<Result<Erased, String>>(&answer)?)
        };
        exchange
            .await
            .ok()
            .context("the server gave no answer. Run this command again")?
            .map_err(|why| anyhow!(why))
    })
}

pub(crate) fn listen(folder: &Path) -> io::Result<net::UnixListener> {
    let listener = net::UnixListener::bind_addr(&address(folder)?)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Waits for the next request.
pub(crate) async fn accept(listener: &net::UnixListener) -> anyhow::Result<(Request, Asker)> {
    let (mut stream, _) = UnixListener::from_std(listener.try_clone()?)?.accept().await?;
    ensure!(is_own(&stream), "it comes from another user of this machine");
    let mut request = Vec::new();
    tokio::time::timeout(TIMEOUT, (&mut stream).take(REQUEST_BYTES).read_to_end(&mut request)).await??;
    // The parser's message could contain a user id.
    let request = serde_json::from_slice(&request).ok().context("it comes from another version of dibs")?;
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    Ok((request, Asker(stream)))
}

/// A `dibs erase` that waits for its answer.
pub(crate) struct Asker(net::UnixStream);

impl Asker {
    pub(crate) fn answer(mut self, result: anyhow::Result<Erased>) {
        let answer = serde_json::to_vec(&result.map_err(|error| message(&error))).expect("a report is JSON");
        // The command may have been interrupted.
        let _ = self.0.write_all(&answer);
    }
}
