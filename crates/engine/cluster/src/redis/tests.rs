//! The client with small servers on loopback ports.

use std::{
    assert_matches,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use redis::{Value, cmd, from_redis_value, parse_redis_value_async};
use rustls::{
    ServerConfig,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use tokio::{io::AsyncWriteExt, net::TcpListener, time::timeout};
use tokio_rustls::TlsAcceptor;

use super::{Client, Failure, Redis, connection::Connection, trust, url::RedisUrl};

/// What a server does with a command.
enum Action {
    /// Sends this reply in RESP2.
    Answer(String),
    /// Waits for the next command.
    Hang,
    Close,
}
use Action::{Answer, Close, Hang};

/// Starts a server that handles commands like `AUTH user password`. Returns its address.
async fn server(handle: impl Fn(&str) -> Action + Send + Sync + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let handle = Arc::new(handle);
    tokio::spawn(async move {
        loop {
            let (mut socket, _) = listener.accept().await.unwrap();
            let handle = handle.clone();
            tokio::spawn(async move {
                while let Ok(command) = parse_redis_value_async(&mut Default::default(), &mut socket).await {
                    match handle(&from_redis_value::<Vec<String>>(command).unwrap().join(" ")) {
                        Answer(reply) => socket.write_all(format!("{reply}\r\n").as_bytes()).await.unwrap(),
                        Hang => {}
                        Close => return,
                    }
                }
            });
        }
    });
    address
}

fn answer(reply: impl Into<String>) -> Action {
    Answer(reply.into())
}

fn connect(url: &str) -> Client {
    let (client, connection) = Redis::new(url).unwrap().client();
    tokio::spawn(connection);
    client
}

/// Sends `COUNT` until a connection does not fail.
async fn count(client: &Client) -> Value {
    let reply = async {
        loop {
            if let Some(reply) = client.call(cmd("COUNT")).await {
                return reply;
            }
        }
    };
    timeout(Duration::from_secs(30), reply).await.expect("the client finds a server that answers")
}

#[tokio::test]
async fn the_client_logs_in_and_selects_the_database() {
    let commands = Arc::new(Mutex::new(Vec::new()));
    let seen = commands.clone();
    let address = server(move |command| {
        seen.lock().unwrap().push(command.to_owned());
        answer(if command == "COUNT" { ":3" } else { "+OK" })
    });
    let client = connect(&format!("redis://dibs:p%40ss@{}/7", address.await));
    assert_eq!(count(&client).await, Value::Int(3));
    assert_eq!(*commands.lock().unwrap(), ["AUTH dibs p@ss", "SELECT 7", "COUNT"]);
}

#[tokio::test]
async fn a_refused_login_does_not_reveal_the_password() {
    // Redis repeats commands that it does not know.
    let address =
        server(|command| answer(format!("-ERR unknown command, with args beginning with: {command}")));
    let refused = Failure::Refused("the login was rejected: ERR unknown command".to_owned());
    assert_eq!(first_failure(&format!("redis://:secret@{}", address.await)).await, refused);
    let address = server(|command| answer(format!("-ERR cannot {command}"))).await;
    let refused = Failure::Refused("the login was rejected: ERR".to_owned());
    assert_eq!(first_failure(&format!("redis://:secret@{address}")).await, refused);
}

/// Sends `COUNT`, and returns why it fails.
async fn first_failure(url: &str) -> Failure {
    let client = connect(url);
    let mut failure = client.failure.clone();
    tokio::spawn(async move { client.call(cmd("COUNT")).await });
    failure.wait_for(Option::is_some).await.unwrap().clone().unwrap()
}

#[tokio::test]
async fn a_refusal_has_the_reason_of_redis() {
    let sentinel = "redis-sentinel://HOST?sentinelServiceName=gate";
    for (url, start, error) in [
        ("redis://:wrong@HOST", "the login was rejected: ", "WRONGPASS invalid username-password pair"),
        ("redis://HOST", "", "NOAUTH Authentication required."),
        ("redis://HOST", "", "NOPERM this user has no permissions to run the 'eval' command"),
        ("redis://HOST", "", "READONLY You can't write against a read only replica."),
        ("redis://HOST/99", "", "ERR DB index is out of range"),
        (sentinel, "sentinel: ", "NOAUTH Authentication required."),
    ] {
        let address = server(move |_| answer(format!("-{error}"))).await;
        assert_eq!(
            first_failure(&url.replace("HOST", &address)).await,
            Failure::Refused(format!("{start}{error}"))
        );
    }
}

#[tokio::test]
async fn a_refusal_before_the_first_command_has_its_reason() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = RedisUrl::parse(&format!("redis://{}", listener.local_addr().unwrap())).unwrap();
    let mut connection = Connection::open(&url.servers[0], None, None).await.unwrap();
    let (mut socket, _) = listener.accept().await.unwrap();
    socket.write_all(b"-DENIED protected mode\r\n").await.unwrap();
    let refused = Failure::Refused("DENIED protected mode".to_owned());
    assert_eq!(connection.call(&cmd("COUNT")).await, Err(refused));
}

#[tokio::test]
async fn a_closed_connection_is_no_refusal() {
    let failure = first_failure(&format!("redis://{}", server(|_| Close).await)).await;
    assert_matches!(failure, Failure::Silent(_));
}

#[tokio::test]
async fn a_connection_that_fails_is_replaced() {
    for failure in ["close", "hang", "invalid reply", "two replies"] {
        let commands = AtomicUsize::new(0);
        let address = server(move |_| match (commands.fetch_add(1, Ordering::Relaxed), failure) {
            (0, "close") => Close,
            (0, "hang") => Hang,
            (0, "invalid reply") => answer("HTTP/1.1 400 Bad Request"),
            (0, _) => answer(":1\r\n:2"),
            _ => answer(":3"),
        });
        let mut redis = Redis::new(&format!("redis://{}", address.await)).unwrap();
        redis.response_timeout = Duration::from_millis(200);
        let (client, connection) = redis.client();
        tokio::spawn(connection);
        while count(&client).await != Value::Int(3) {}
    }
}

#[tokio::test]
async fn an_error_of_a_command_does_not_close_the_connection() {
    let commands = AtomicUsize::new(0);
    let address = server(move |_| match commands.fetch_add(1, Ordering::Relaxed) {
        0 => answer("-OOM command not allowed"),
        _ => answer(":3"),
    });
    let client = connect(&format!("redis://{}", address.await));
    assert_eq!(client.call(cmd("COUNT")).await, None);
    assert_eq!(client.failure(), Some(Failure::Refused("OOM command not allowed".to_owned())));
    assert_eq!(client.call(cmd("COUNT")).await, Some(Value::Int(3)));
    assert_eq!(client.failure(), None);
}

/// A server with data that knows its role.
async fn instance(role: &'static str, count: &'static str) -> String {
    server(move |command| {
        answer(if command == "ROLE" { format!("*2\r\n+{role}\r\n:0") } else { count.to_owned() })
    })
    .await
}

/// A sentinel that names these servers, one after the other. The last one stays.
async fn sentinel(masters: Vec<String>) -> String {
    let asked = AtomicUsize::new(0);
    server(move |command| {
        assert_eq!(command, "SENTINEL GET-MASTER-ADDR-BY-NAME gate");
        let index = asked.fetch_add(1, Ordering::Relaxed).min(masters.len() - 1);
        match masters[index].split_once(':') {
            Some((host, port)) => answer(format!("*2\r\n+{host}\r\n+{port}")),
            None => answer("*-1"),
        }
    })
    .await
}

#[tokio::test]
async fn the_sentinels_are_asked_until_one_names_a_master() {
    let (replica, master) = (instance("slave", ":1").await, instance("master", ":3").await);
    let ignorant = sentinel(vec![String::new()]).await;
    let (stale, current) = (sentinel(vec![replica]).await, sentinel(vec![master]).await);
    let url = format!("redis-sentinel://{ignorant}?node={stale}&node={current}&sentinelServiceName=gate");
    assert_eq!(count(&connect(&url)).await, Value::Int(3));
}

#[tokio::test]
async fn the_sentinel_is_asked_again_after_a_failover() {
    // Redis 6 and older versions put the code into a string.
    let demoted = instance("master", "-ERR Error running script: -READONLY You can't write").await;
    let promoted = instance("master", ":3").await;
    let sentinel = sentinel(vec![demoted, promoted]).await;
    let client = connect(&format!("redis-sentinel://{sentinel}?sentinelServiceName=gate"));
    assert_eq!(count(&client).await, Value::Int(3));
}

#[tokio::test]
async fn the_client_remembers_where_a_key_has_moved() {
    let owner = server(|_| answer(":3")).await;
    let asked = Arc::new(AtomicUsize::new(0));
    let counter = asked.clone();
    // Without a host, the port belongs to the host that was asked.
    let port = owner.split_once(':').unwrap().1.to_owned();
    let seed = server(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        answer(format!("-MOVED 3999 :{port}"))
    });
    let client = connect(&format!("redis-cluster://{}", seed.await));
    for _ in 0..3 {
        assert_eq!(count(&client).await, Value::Int(3));
    }
    assert_eq!(asked.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn the_importing_server_is_asked_only_while_the_owner_says_so() {
    let commands = Arc::new(Mutex::new(Vec::new()));
    let seen = commands.clone();
    let importer = server(move |command| {
        seen.lock().unwrap().push(command.to_owned());
        answer(if command == "ASKING" { "+OK" } else { ":1" })
    })
    .await;
    let asked = AtomicUsize::new(0);
    let owner = server(move |_| match asked.fetch_add(1, Ordering::Relaxed) {
        0 | 1 => answer(format!("-ASK 3999 {importer}")),
        _ => answer(":3"),
    });
    let client = connect(&format!("redis-cluster://{}", owner.await));
    for expected in [1, 1, 3] {
        assert_eq!(count(&client).await, Value::Int(expected));
    }
    assert_eq!(*commands.lock().unwrap(), ["ASKING", "COUNT", "ASKING", "COUNT"]);
}

#[tokio::test]
async fn another_node_of_the_cluster_is_asked_if_one_fails() {
    let (down, lost) =
        (server(|_| Close).await, server(|_| answer("-CLUSTERDOWN The cluster is down")).await);
    let healthy = server(|_| answer(":3")).await;
    let client = connect(&format!("redis-cluster://{down}?node={lost}&node={healthy}"));
    assert_eq!(count(&client).await, Value::Int(3));
}

#[tokio::test]
async fn redirections_in_circles_end() {
    let address = Arc::new(Mutex::new(String::new()));
    let own = address.clone();
    let node = server(move |_| answer(format!("-MOVED 3999 {}", own.lock().unwrap()))).await;
    address.lock().unwrap().clone_from(&node);
    assert_eq!(connect(&format!("redis-cluster://{node}")).call(cmd("COUNT")).await, None);
}

/// Starts a server with a certificate for `localhost`. Returns its port.
async fn tls_server() -> u16 {
    let certificate = CertificateDer::from_pem_slice(include_bytes!("../../testdata/localhost.pem")).unwrap();
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("../../testdata/localhost.key.pem")).unwrap();
    #[expect(deprecated, reason = "Cargo.toml says why rustls uses ring")]
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let (socket, _) = listener.accept().await.unwrap();
            // A client that does not trust the certificate ends the handshake.
            let Ok(mut socket) = acceptor.accept(socket).await else { continue };
            while parse_redis_value_async(&mut Default::default(), &mut socket).await.is_ok() {
                socket.write_all(b":3\r\n").await.unwrap();
                socket.flush().await.unwrap();
            }
        }
    });
    port
}

#[tokio::test]
async fn a_certificate_must_be_trusted_and_name_the_host() {
    let port = tls_server().await;
    let authority = |pem: &[u8]| trust(vec![CertificateDer::from_pem_slice(pem).unwrap()]).unwrap();
    let ours = authority(include_bytes!("../../testdata/ca.pem"));
    let other = authority(include_bytes!("../../../../dibs/tests/data/p256.crt.pem"));
    for (tls, host, expected) in [
        (&ours, "localhost", "int(3)"),
        (&ours, "127.0.0.1", "not valid for name"),
        (&other, "localhost", "UnknownIssuer"),
    ] {
        let url = RedisUrl::parse(&format!("rediss://{host}:{port}")).unwrap();
        let result = match Connection::open(&url.servers[0], Some(tls), None).await {
            Ok(mut connection) => format!("{:?}", connection.call(&cmd("COUNT")).await.unwrap()),
            Err(Failure::Refused(reason)) => reason,
            Err(silent) => panic!("{silent:?}"),
        };
        assert!(result.contains(expected), "{host}: {result}");
    }
}
