//! The connection to Redis: one server, a master that sentinels know, or a cluster. It sends one command at a
//! time. The crate `redis` writes commands and reads replies.
//!
//! - `url`: where Redis is, and how to log in.
//! - `connection`: a socket to one server.
//! - `session`: finds the server of a cluster that has the key.
//! - `failure`: why Redis gives no result.

mod connection;
mod failure;
mod session;
#[cfg(test)]
mod tests;
mod url;

use std::{sync::Arc, time::Duration};

use redis::{Cmd, Value, cmd, from_redis_value_ref};
use rustls::{ClientConfig, RootCertStore, crypto::ring, pki_types::CertificateDer};
use tokio::{
    sync::{mpsc, oneshot, watch},
    time::{sleep, timeout},
};
use tokio_rustls::TlsConnector;

use connection::Connection;
pub(crate) use failure::Failure;
use failure::describe;
use session::Session;
use url::{RedisUrl, Server};

use crate::GateUrlError;

/// Default of [`Redis::response_timeout`].
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay before Redis is connected again.
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// Errors of a server that has lost its master or its role, or that closes the connection. Errors of scripts
/// contain them.
const NEEDS_RECONNECT: [&str; 5] =
    ["READONLY", "MASTERDOWN", "CLUSTERDOWN", "DENIED", "max number of clients"];

/// A command, and who waits for its result.
type Request = (Cmd, oneshot::Sender<Value>);

/// Sends commands over the connection that [`Redis::run`] keeps open.
pub(crate) struct Client {
    requests: mpsc::Sender<Request>,
    failure: watch::Receiver<Option<Failure>>,
}

impl Client {
    /// Waits for a connection, and for the result of a command. `None` if the command or the connection
    /// fails.
    pub(crate) async fn call(&self, command: Cmd) -> Option<Value> {
        let (sender, result) = oneshot::channel();
        self.requests.send((command, sender)).await.ok()?;
        result.await.ok()
    }

    /// The latest failure since the last result. A login fails without any call, so `call` cannot return it.
    pub(crate) fn failure(&self) -> Option<Failure> {
        self.failure.borrow().clone()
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
    pub(crate) fn new(url: &str) -> Result<Redis, GateUrlError> {
        let url = RedisUrl::parse(url)?;
        let tls = if url.has_tls { Some(trust(dibs_outbound::system_certificates()?)?) } else { None };
        Ok(Redis { url, tls, response_timeout: RESPONSE_TIMEOUT })
    }

    /// Returns a client, and the future that keeps it connected.
    pub(crate) fn client(self) -> (Client, impl Future<Output = ()>) {
        let (sender, requests) = mpsc::channel(1);
        let (report, failure) = watch::channel(None);
        (Client { requests: sender, failure }, self.run(requests, report))
    }

    async fn run(mut self, mut requests: mpsc::Receiver<Request>, report: watch::Sender<Option<Failure>>) {
        while let Err(failure) = self.answer(&mut requests, &report).await {
            report.send_replace(Some(failure));
            self.url.servers.rotate_left(1);
            sleep(RECONNECT_DELAY).await;
        }
    }

    /// Connects, and answers requests until the client is dropped. `report` gets the server's latest error,
    /// or `None` after a success. An `Err` means that the caller must reconnect.
    async fn answer(
        &self,
        requests: &mut mpsc::Receiver<Request>,
        report: &watch::Sender<Option<Failure>>,
    ) -> Result<(), Failure> {
        let mut session = timeout(self.response_timeout, Session::start(self)).await??;

        while let Some((command, sender)) = requests.recv().await {
            // The caller may have given up while an earlier reply was late.
            if sender.is_closed() {
                continue;
            }

            match timeout(self.response_timeout, session.send(&command)).await?? {
                Value::ServerError(error) => {
                    let reason = describe(&error);
                    if NEEDS_RECONNECT.iter().any(|code| reason.contains(code)) {
                        return Err(Failure::Refused(reason));
                    }
                    report.send_replace(Some(Failure::Refused(reason)));
                }
                result => {
                    report.send_replace(None);
                    let _ = sender.send(result);
                }
            }
        }
        Ok(())
    }

    /// Connects to the first server of the URL, or to the master that this sentinel knows:
    /// <https://redis.io/docs/latest/develop/reference/sentinel-clients/>
    async fn connect(&self) -> Result<(Server, Connection), Failure> {
        let server = &self.url.servers[0];
        let Some(name) = &self.url.master else { return Ok((server.clone(), self.open(server).await?)) };
        let master = self.ask_sentinel(server, name).await.map_err(|failure| match failure {
            Failure::Refused(reason) => Failure::Refused(format!("sentinel: {reason}")),
            silent => silent,
        })?;

        let mut connection = self.open(&master).await?;
        let role = connection.call(&cmd("ROLE")).await?;
        let role = role.as_sequence().and_then(|items| from_redis_value_ref::<String>(items.first()?).ok());
        if role.as_deref() != Some("master") {
            return Err(Failure::Refused("the sentinel names a server that is not the master".to_owned()));
        }
        Ok((master, connection))
    }

    async fn ask_sentinel(&self, server: &Server, name: &str) -> Result<Server, Failure> {
        let mut sentinel =
            Connection::open(server, self.tls.as_ref(), self.url.sentinel_login.as_ref()).await?;
        let reply = sentinel.call(cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name)).await?;
        let (host, port) = from_redis_value_ref(&reply)
            .map_err(|_| Failure::Refused(format!("no master has the name {name}")))?;
        Ok(Server { host, port })
    }

    /// Connects to a server with data.
    async fn open(&self, server: &Server) -> Result<Connection, Failure> {
        let mut connection = Connection::open(server, self.tls.as_ref(), self.url.login.as_ref()).await?;
        if let Some(database) = self.url.database {
            connection.call(cmd("SELECT").arg(database)).await?;
        }
        Ok(connection)
    }
}

/// TLS for servers whose certificates come from these authorities.
fn trust(authorities: Vec<CertificateDer<'static>>) -> Result<TlsConnector, GateUrlError> {
    let mut roots = RootCertStore::empty();
    // Systems may have certificates that rustls does not support.
    if roots.add_parsable_certificates(authorities).0 == 0 {
        return Err(GateUrlError::NoCertificate);
    }
    #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()?;
    Ok(TlsConnector::from(Arc::new(config.with_root_certificates(roots).with_no_client_auth())))
}
