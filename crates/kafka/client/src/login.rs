//! Opens connections and authenticates them with SASL, if configured.

use std::sync::Arc;

use bytes::Bytes;
use data_encoding::BASE64;
use kafka_protocol::messages::{SaslAuthenticateRequest, SaslHandshakeRequest};
use tokio::time::timeout;

use crate::{
    ClientConfig, ClientError,
    connection::Connection,
    error::{KafkaError, OpenError},
    sasl::{Credentials, Hash, Mechanism, ScramExchange, Sha256Hash, Sha512Hash},
    strings::text,
};

/// Opens a connection that is ready for requests, within [`ClientConfig::connect_timeout`].
pub(crate) async fn open_connection(
    config: &ClientConfig,
    address: &str,
) -> Result<Arc<Connection>, OpenError> {
    let opening = async {
        let connection = Connection::open(config, address).await?;
        if let Some(credentials) = &config.credentials {
            log_in(&connection, credentials).await.map_err(OpenError::Other)?;
        }
        Ok(connection.establish())
    };
    let limit = config.connect_timeout;
    let timed_out = |_| OpenError::Unreachable(format!("no response within {limit:?}"));
    timeout(limit, opening).await.map_err(timed_out)?
}

async fn log_in(connection: &Connection, credentials: &Credentials) -> Result<(), ClientError> {
    let mechanism = credentials.mechanism;
    let handshake = SaslHandshakeRequest::default().with_mechanism(text(mechanism.name()));
    let response = connection.call(&handshake).await?;
    if KafkaError::check(response.error_code, None).is_err() {
        let offered: Vec<&str> = response.mechanisms.iter().map(|m| &**m).collect();
        let why = format!("it does not offer {}, only {}", mechanism.name(), offered.join(", "));
        return Err(login_error(connection, &why));
    }
    match mechanism {
        Mechanism::Plain => authenticate(connection, credentials.plain_message()).await.map(drop),
        Mechanism::ScramSha256 => log_in_with_scram::<Sha256Hash>(connection, credentials).await,
        Mechanism::ScramSha512 => log_in_with_scram::<Sha512Hash>(connection, credentials).await,
    }
}

async fn log_in_with_scram<H: Hash>(
    connection: &Connection,
    credentials: &Credentials,
) -> Result<(), ClientError> {
    let mut nonce = [0; 18];
    getrandom::fill(&mut nonce).map_err(|e| ClientError::Config(format!("no randomness: {e}")))?;
    let exchange = ScramExchange::new(&credentials.user, &BASE64.encode(&nonce));
    let server_first = authenticate(connection, exchange.client_first()).await?;
    let server_first = String::from_utf8_lossy(&server_first).into_owned();
    let (client_final, server_signature) = exchange
        .client_final::<H>(&server_first, &credentials.password)
        .map_err(|why| login_error(connection, why))?;
    let server_final = authenticate(connection, client_final).await?;
    if server_final[..] == *format!("v={}", BASE64.encode(&server_signature)).as_bytes() {
        Ok(())
    } else {
        Err(login_error(connection, "its signature is wrong: it does not know the password"))
    }
}

/// Sends one SASL message and returns the broker's reply.
async fn authenticate(connection: &Connection, message: String) -> Result<Bytes, ClientError> {
    let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
    let response = connection.call(&request).await?;
    match KafkaError::check(response.error_code, response.error_message.as_deref()) {
        Ok(()) => Ok(response.auth_bytes),
        Err(error) => Err(login_error(connection, &error.to_string())),
    }
}

fn login_error(connection: &Connection, why: &str) -> ClientError {
    ClientError::Login { address: connection.address().to_owned(), why: why.to_owned() }
}
