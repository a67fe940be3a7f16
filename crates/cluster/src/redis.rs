//! A small client for Redis: one server, a master that sentinels know, or a cluster. It sends one command at a time.
//!
//! - `url`: where Redis is, and how to log in.
//! - `connection`: a socket to one server, with `protocol`.
//! - `session`: finds the server of a cluster that has the key.

mod connection;
mod protocol;
mod session;
#[cfg(test)]
mod tests;
mod url;

use std::{io, sync::Arc, time::Duration};

use rustls::{ClientConfig, RootCertStore, crypto::ring, pki_types::CertificateDer};
use tokio::{
    sync::{mpsc, oneshot},
    time::{sleep, timeout},
};
use tokio_rustls::TlsConnector;

use connection::Connection;
pub(crate) use protocol::{Reply, encode};
use session::Session;
use url::{RedisUrl, Server};

/// Default of [`Redis::response_timeout`].
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before Redis is connected again.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// Errors of a server that has lost its master or its role. Errors of scripts contain them.
const WRONG_SERVER: [&str; 3] = ["READONLY", "MASTERDOWN", "CLUSTERDOWN"];

/// An encoded command, and who waits for its reply.
type Request = (Vec<u8>, oneshot::Sender<Reply>);

/// Sends commands over the connection that [`Redis::run`] keeps open.
pub(crate) struct Client(mpsc::Sender<Request>);

impl Client {
    /// Waits for a connection, and for the reply to an encoded command. `None` if the connection fails meanwhile.
    pub(crate) async fn call(&self, command: Vec<u8>) -> Option<Reply> {
        let (sender, reply) = oneshot::channel();
        self.0.send((command, sender)).await.ok()?;
        reply.await.ok()
    }
}

/// Connects to Redis.
pub(crate) struct Redis {
    url: RedisUrl,
    tls: Option<TlsConnector>,
    /// Time limit for connecting and for each reply. Then another connection is opened.
    response_timeout: Duration,
}

impl Redis {
    /// # Errors
    /// Says what is wrong with the URL, without the URL itself, which may contain a password.
    pub(crate) fn new(url: &str) -> Result<Redis, String> {
        let url = RedisUrl::parse(url)?;
        let tls = match url.has_tls {
            true => Some(trust(dibs_outbound::system_certificates().map_err(|error| error.to_string())?)?),
            false => None,
        };
        Ok(Redis { url, tls, response_timeout: RESPONSE_TIMEOUT })
    }

    /// Returns a client, and the future that keeps it connected.
    pub(crate) fn client(self) -> (Client, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::channel(1);
        (Client(sender), self.run(requests))
    }

    async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        let mut last_error = String::new();
        let mut report = |error: String| {
            if error != last_error {
                tracing::debug!("Redis: {error}");
                last_error = error;
            }
        };
        while let Err(error) = self.answer(&mut requests, &mut report).await {
            report(error.to_string());
            self.url.servers.rotate_left(1);
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Connects, and answers requests until the client is dropped.
    async fn answer(
        &self,
        requests: &mut mpsc::Receiver<Request>,
        report: &mut (impl FnMut(String) + Send),
    ) -> io::Result<()> {
        let mut session = timeout(self.response_timeout, Session::start(self)).await??;
        while let Some((command, sender)) = requests.recv().await {
            // The caller may have given up while an earlier reply was late.
            if sender.is_closed() {
                continue;
            }
            let reply = timeout(self.response_timeout, session.call(&command)).await??;
            if let Reply::Error(error) = &reply {
                report(error.clone());
                if WRONG_SERVER.iter().any(|code| error.contains(code)) {
                    return Err(io::Error::other(error.clone()));
                }
            }
            let _ = sender.send(reply);
        }
        Ok(())
    }

    /// Connects to the first server of the URL, or to the master that this sentinel knows:
    /// <https://redis.io/docs/latest/develop/reference/sentinel-clients/>
    async fn connect(&self) -> io::Result<(Server, Connection)> {
        let server = &self.url.servers[0];
        let Some(name) = &self.url.master else { return Ok((server.clone(), self.open(server).await?)) };
        let mut sentinel =
            Connection::open(server, self.tls.as_ref(), self.url.sentinel_login.as_ref()).await?;
        let reply = sentinel.call(&encode(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])).await?;
        let [Reply::Text(host), Reply::Text(port)] = reply.items() else {
            return Err(io::Error::other(format!("the sentinel knows no master {name}")));
        };
        let master = Server { host: host.clone(), port: port.parse().map_err(io::Error::other)? };
        let mut connection = self.open(&master).await?;
        match connection.call(&encode(&["ROLE"])).await?.items().first() {
            Some(Reply::Text(role)) if role == "master" => Ok((master, connection)),
            _ => Err(io::Error::other("the sentinel names a server that is not the master")),
        }
    }

    /// Connects to a server with data.
    async fn open(&self, server: &Server) -> io::Result<Connection> {
        let mut connection = Connection::open(server, self.tls.as_ref(), self.url.login.as_ref()).await?;
        if let Some(database) = self.url.database
            && let Reply::Error(error) = connection.call(&encode(&["SELECT", &database.to_string()])).await?
        {
            return Err(io::Error::other(error));
        }
        Ok(connection)
    }
}

/// TLS for servers whose certificates come from these authorities.
fn trust(authorities: Vec<CertificateDer<'static>>) -> Result<TlsConnector, String> {
    let mut roots = RootCertStore::empty();
    // Systems may have certificates that rustls does not support.
    if roots.add_parsable_certificates(authorities).0 == 0 {
        return Err("the system trusts no certificate: set SSL_CERT_FILE to a PEM file".to_owned());
    }
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    Ok(TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth())))
}
