//! The state of a running broker that all connections use.

use std::{
    collections::BTreeSet,
    io,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use dibs_log::folder::CLUSTER_ID_FILE;
use uuid::Uuid;

use crate::{
    api::fetch_sessions::Sessions,
    client::Client,
    config::BrokerConfig,
    connection_limits::ConnectionLimits,
    data_folder::DataFolder,
    group_coordinator::GroupCoordinator,
    group_starts::GroupStarts,
    ids::{base64url, random_uuid},
    producer_ids::ProducerIds,
    quota::Quotas,
    security::{acl::Acls, users::Users},
    settings::Settings,
    topics::Topics,
    transaction_coordinator::TransactionCoordinator,
};

#[derive(Debug)]
pub(crate) struct Shared {
    /// Settings that can change while the broker runs.
    pub(crate) settings: Settings,
    /// Held from reading settings until the changed settings are written.
    pub(crate) settings_lock: tokio::sync::Mutex<()>,
    pub(crate) data: DataFolder,
    pub(crate) topics: Arc<Topics>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) users: Users,
    /// `None` allows everything to everybody.
    pub(crate) acls: Option<Acls>,
    pub(crate) quotas: Quotas,
    pub(crate) cluster_id: String,
    /// The address of each listener in `config.listeners`, with the port that the system chose for port 0.
    pub(crate) listener_addresses: Vec<SocketAddr>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) fetch_sessions: Mutex<Sessions>,
    failing_fetches: Mutex<BTreeSet<Uuid>>,
    group_starts: Mutex<GroupStarts>,
    connection_limits: Mutex<ConnectionLimits>,
}

impl Shared {
    /// The current settings.
    pub(crate) fn config(&self) -> Arc<BrokerConfig> {
        self.settings.current()
    }

    /// Ids of the topics whose next fetch gets a retriable error, so that the consumer reloads its metadata.
    pub(crate) fn failing_fetches(&self) -> MutexGuard<'_, BTreeSet<Uuid>> {
        self.failing_fetches.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn group_starts(&self) -> MutexGuard<'_, GroupStarts> {
        self.group_starts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn connection_limits(&self) -> MutexGuard<'_, ConnectionLimits> {
        self.connection_limits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the data directory and replays the internal topics. Call it within a tokio runtime.
    pub(crate) fn open(
        config: &BrokerConfig,
        topics: Arc<Topics>,
        listener_addresses: Vec<SocketAddr>,
    ) -> io::Result<Shared> {
        let data = topics.data_folder();
        let settings = Settings::open(data.clone(), &topics, config)?;

        // Later changes of the settings do not reach the values that are read here.
        let config = settings.current();
        let groups = GroupCoordinator::open(config.clone(), topics.clone());
        let producer_ids = Arc::new(ProducerIds::open(data.clone())?);
        let acls = config
            .authorizer
            .clone()
            .map(|authorizer| Acls::open(&data, authorizer.super_users, authorizer.open));

        Ok(Shared {
            users: Users::open(&data)?,
            quotas: Quotas::open(&data, config.quota_window_s)?,
            acls: acls.transpose()?,
            transactions: TransactionCoordinator::open(
                config.clone(),
                topics.clone(),
                groups.clone(),
                producer_ids,
            ),
            groups,
            cluster_id: read_or_create_cluster_id(&data)?,
            fetch_sessions: Mutex::new(Sessions::new(config.fetch_sessions)),
            failing_fetches: Mutex::default(),
            group_starts: Mutex::new(GroupStarts::new(&topics)),
            connection_limits: Mutex::new(ConnectionLimits::default()),
            settings,
            settings_lock: tokio::sync::Mutex::new(()),
            data,
            topics,
            listener_addresses,
        })
    }

    /// The host and port that the broker advertises to a client, from `advertised.listeners` or else the
    /// listener.
    pub(crate) fn advertised(&self, client: &Client) -> (String, i32) {
        // Connections within the process ignore the address.
        let Some(index) = client.listener else { return ("in-process".into(), 1) };
        let config = self.config();
        let listener = &config.listeners[index];
        let port = self.listener_addresses[index].port();
        match config.advertised.iter().find(|a| a.name == listener.name) {
            Some(a) => (a.host.clone(), i32::from(if a.port == 0 { port } else { a.port })),
            None if listener.host.is_empty() => (client.local.ip().to_string(), i32::from(port)),
            None => (listener.host.clone(), i32::from(port)),
        }
    }
}

/// The cluster id never changes. As in Kafka, it is 16 random bytes in base64url.
fn read_or_create_cluster_id(data: &DataFolder) -> io::Result<String> {
    if let Some(id) = data.read(CLUSTER_ID_FILE)? {
        return Ok(String::from_utf8_lossy(&id).trim().to_owned());
    }
    let id = base64url(random_uuid().as_bytes());
    data.write(CLUSTER_ID_FILE, id.as_bytes())?;
    Ok(id)
}
