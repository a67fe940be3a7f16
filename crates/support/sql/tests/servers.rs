//! Addresses and TLS with real servers. `interop/ledger` starts them and sets the variables.
//!
//! MariaDB has the certificate `old.crt`, and MySQL `server.crt` (see `interop/certificates`).

use std::{
    io::{self, Read},
    net::{TcpListener, TcpStream},
    thread,
};

use dibs_sql::{ConnectOptions, Connection, Pool, Sql, SqlError, TransientCause, Value};

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("run interop/ledger, which sets {name}"))
}

async fn connect(url: &str, parameters: &str) -> Result<Connection, SqlError> {
    let url = format!("{url}?{}", parameters.replace("FILE", &certificate("root.crt")));
    Connection::open(&url.parse().unwrap(), None).await
}

fn certificate(name: &str) -> String {
    format!("{}/{name}", variable("DIBS_TEST_CERTIFICATES"))
}

/// Parameters with which the client shows this certificate.
fn identity(name: &str) -> String {
    format!("sslcert={}&sslkey={}", certificate(name), certificate("server.key"))
}

/// Why a connection is rejected. A retry must not help.
async fn refusal(url: &str, parameters: &str) -> String {
    match connect(url, parameters).await {
        Ok(_) => panic!("{parameters} accepts the certificate"),
        Err(SqlError::Transient { cause: TransientCause::Denied, detail }) => detail.into(),
        Err(other) => panic!("{parameters}: {other}"),
    }
}

async fn text(db: &mut Connection, sql: &str) -> String {
    let rows = db.query(&Sql::new(sql)).await.unwrap();
    rows.concat().pop().and_then(Value::into_text).unwrap_or_default()
}

/// Changes the certificate of PostgreSQL and its newest version of TLS, and waits until new connections get
/// both.
async fn use_certificate(admin: &str, name: &str, version: &str) {
    let file = certificate(name);
    let mut db = connect(admin, "sslmode=disable").await.unwrap();
    for setting in [
        format!("ssl_cert_file = '{file}'"),
        format!("ssl_key_file = '{}'", certificate("server.key")),
        format!("ssl_max_protocol_version = '{version}'"),
        format!("ssl_ca_file = '{}'", certificate("root.crt")),
        "ssl = on".to_owned(),
    ] {
        db.run(&format!("ALTER SYSTEM SET {setting}")).await.unwrap();
    }
    db.run("SELECT pg_reload_conf()").await.unwrap();
    loop {
        let mut db = connect(admin, "sslmode=disable").await.unwrap();
        let settings = "SELECT current_setting('ssl') || current_setting('ssl_cert_file') \
                        || current_setting('ssl_max_protocol_version')";
        if text(&mut db, settings).await == format!("on{file}{version}") {
            return;
        }
    }
}

#[tokio::test]
async fn postgres_certificates_are_checked_only_on_request() {
    let url = variable("DIBS_TEST_POSTGRES");
    let admin = url.replace("dibs@", "postgres@");
    let by_name = url.replace("127.0.0.1", "localhost");
    // The server asks this user for a password, and all others for none.
    let with_password = url.replace("dibs@", "scram:secret@");
    let mut db = connect(&admin, "sslmode=disable").await.unwrap();
    db.run("DROP ROLE IF EXISTS scram; CREATE ROLE scram LOGIN PASSWORD 'secret'").await.unwrap();
    // A variable that is empty does not replace the password.
    Connection::open(&with_password.parse().unwrap(), Some(&"".into())).await.unwrap();

    for (name, version) in [("sha512.crt", "TLSv1.3"), ("old.crt", "TLSv1.2"), ("old.crt", "TLSv1.3")] {
        use_certificate(&admin, name, version).await;
        for parameters in ["sslmode=prefer", "sslmode=require", "sslmode=require&channel_binding=require"] {
            let mut db = connect(&with_password, parameters).await.unwrap();
            let in_use = "SELECT version FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
            assert_eq!(text(&mut db, in_use).await, version, "{name} {parameters}");
        }
    }
    for mode in ["verify-ca", "verify-full"] {
        let why = refusal(&by_name, &format!("sslmode={mode}&sslrootcert=FILE")).await;
        assert!(why.contains("version 1") && why.contains("openssl x509"), "{why}");
    }
    for parameters in ["sslrootcert=FILE", "sslmode=require&sslrootcert=FILE"] {
        assert!(refusal(&url, parameters).await.contains("version 1"), "{parameters}");
    }
    for name in ["server.crt", "old.crt"] {
        let mut db = connect(&url, &identity(name)).await.unwrap();
        let seen = "SELECT client_dn FROM pg_stat_ssl WHERE pid = pg_backend_pid()";
        assert_eq!(text(&mut db, seen).await, "/CN=localhost", "{name}");
    }

    use_certificate(&admin, "server.crt", "TLSv1.3").await;
    connect(&by_name, "sslmode=verify-full&sslrootcert=FILE").await.unwrap();
    connect(&url, "sslmode=verify-ca&sslrootcert=FILE").await.unwrap();
    connect(&with_password, "sslmode=require&channel_binding=require").await.unwrap();
    let why = refusal(&url, "sslmode=verify-full&sslrootcert=FILE").await;
    assert!(why.contains("not valid for 127.0.0.1") && why.contains("IP:127.0.0.1"), "{why}");
}

#[tokio::test]
async fn mysql_certificates_are_checked_only_on_request() {
    let url = variable("DIBS_TEST_MYSQL");
    let by_name = url.replace("127.0.0.1", "localhost");
    let mut db = connect(&url, "sslmode=require").await.unwrap();
    let cipher = db.query_texts("SHOW STATUS LIKE 'Ssl_cipher'").await.unwrap().concat().pop().flatten();
    assert!(cipher.is_some_and(|cipher| !cipher.is_empty()));
    connect(&by_name, "sslmode=verify-full&sslrootcert=FILE").await.unwrap();
    connect(&url, "sslmode=verify-ca&sslrootcert=FILE").await.unwrap();
    let why = refusal(&url, "sslmode=verify-full&sslrootcert=FILE").await;
    assert!(why.contains("not valid for 127.0.0.1"), "{why}");
}

/// MySQL makes such certificates itself.
#[tokio::test]
async fn a_certificate_without_a_name_needs_only_its_authority() {
    let url = variable("DIBS_TEST_NAMELESS");
    connect(&url, "ssl-mode=VERIFY_CA&ssl-ca=FILE").await.unwrap();
    assert!(refusal(&url, "sslmode=verify-full&sslrootcert=FILE").await.contains("not valid for"));
    let other = format!("sslmode=verify-ca&sslrootcert={}/p521.crt", variable("DIBS_TEST_CERTIFICATES"));
    assert!(connect(&url, &other).await.is_err());
}

#[tokio::test]
async fn mysql_gets_the_certificate_of_the_client() {
    let url = variable("DIBS_TEST_MYSQL");
    let mut admin = connect(&url.replace("dibs@", "root@"), "sslmode=require").await.unwrap();
    admin.run("CREATE USER IF NOT EXISTS certified IDENTIFIED BY 'a@b/c?' REQUIRE X509").await.unwrap();
    admin.run("GRANT SELECT ON dibs.* TO certified").await.unwrap();
    let jdbc = format!("jdbc:{}", url.replace("dibs@", ""));
    let login = "user=certified&password=a@b/c?&useSSL=true&requireSSL=true&serverTimezone=Asia/Seoul";
    assert!(connect(&jdbc, login).await.is_err());
    connect(&jdbc, &format!("{login}&{}", identity("server.crt"))).await.unwrap();
}

#[tokio::test]
async fn postgres_is_reached_by_every_form_of_an_address() {
    let url = variable("DIBS_TEST_POSTGRES");
    let port = url.rsplit([':', '/']).nth(1).unwrap();
    for address in [
        format!("host=127.0.0.1 port={port} user=dibs dbname=dibs target_session_attrs=primary"),
        format!("jdbc:postgresql://127.0.0.1:{port}/dibs?user=dibs&targetServerType=primary"),
    ] {
        let mut db = Connection::open(&address.parse().unwrap(), None).await.unwrap();
        assert_eq!(text(&mut db, "SELECT current_user || ' ' || current_database()").await, "dibs dibs");
    }
}

/// The driver for MySQL rejects certificates of version 1 in every mode.
#[tokio::test]
async fn an_old_certificate_of_mariadb_is_named_or_not_used() {
    let url = variable("DIBS_TEST_MARIADB");
    connect(&url, "sslmode=prefer").await.unwrap();
    for parameters in ["sslmode=require", "ssl-ca=FILE", "require_ssl=true"] {
        let why = refusal(&url, parameters).await;
        assert!(why.contains("version 1") && why.contains("openssl x509"), "{parameters}: {why}");
    }
}

/// MySQL lets such a user write, and the new primary would lack those rows.
#[tokio::test]
async fn a_pool_lends_no_connection_to_a_read_only_server_even_to_root() {
    let url = variable("DIBS_TEST_NAMELESS").replace("dibs@", "root@").parse().unwrap();
    let [pool, reading] = [false, true]
        .map(|accepts_replica| Pool::new(ConnectOptions::new(&url, None).unwrap(), 1, accepts_replica));
    let mut admin = Connection::open(&url, None).await.unwrap();
    pool.get().await.unwrap().release();

    admin.run("SET GLOBAL read_only = 1").await.unwrap();
    let rejected = async {
        loop {
            match pool.get().await {
                Ok(connection) => connection.release(),
                Err(error) => return error,
            }
            admin.run("DO 0").await.unwrap();
        }
    };
    let error = tokio::time::timeout(std::time::Duration::from_secs(60), rejected).await;
    let can_read = reading.get().await.is_ok();
    admin.run("SET GLOBAL read_only = 0").await.unwrap();
    assert_eq!((error, can_read), (Ok(SqlError::read_only()), true));
    pool.get().await.unwrap();
}

/// Starts a proxy for one connection, which takes `CLIENT_MULTI_STATEMENTS` out of its login. Returns its
/// URL.
fn forbid_scripts(url: &str) -> String {
    let address = url.split(['/', '@']).find(|part| part.starts_with("127.0.0.1:")).unwrap().to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = url.replace(&address, &listener.local_addr().unwrap().to_string());
    thread::spawn(move || {
        let client = listener.accept().unwrap().0;
        let server = TcpStream::connect(address).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &server, &mut &client));
            // The header of the packet has four bytes. The flag is bit 16 of the four that follow.
            let mut start = [0; 8];
            (&client).read_exact(&mut start).unwrap();
            start[6] &= !1;
            drop(io::copy(&mut start.chain(&client), &mut &server));
        });
    });
    url
}

#[tokio::test]
async fn a_script_keeps_its_values_and_stops_at_the_statement_that_fails() {
    let servers = ["DIBS_TEST_POSTGRES", "DIBS_TEST_PGBOUNCER", "DIBS_TEST_MARIADB", "DIBS_TEST_MYSQL"];
    for url in servers.map(variable).into_iter().chain([forbid_scripts(&variable("DIBS_TEST_MARIADB"))]) {
        let mut db = connect(&url, "sslmode=disable").await.unwrap();
        let table = format!("script{}", fastrand::u32(..));
        let text = if db.dialect().is_mysql() { "text CHARACTER SET utf8mb4" } else { "text" };
        db.run(&format!("CREATE TABLE {table} (id bigint PRIMARY KEY, name {text})")).await.unwrap();

        let odd = "\\'; DELETE FROM x; -- 김철수 🙂 \\";
        let insert =
            Sql::new(format!("INSERT INTO {table} VALUES (")).param(-1).text(", ").param(odd).text(")");
        let insert = insert.with_literals(db.dialect());
        let select = format!("SELECT id, name, NULL FROM {table}");
        let mut script = db.dialect().begin();
        let begun = script.len();
        script.extend([&select, &insert, &select, &insert, "COMMIT"].map(str::to_owned));

        let ran = db.run_script(&script).await;
        assert!(matches!(ran.error, Some(SqlError::Duplicate(_))), "{url}: {:?}", ran.error);
        let row = vec!["-1".into(), odd.into(), Value::Null];
        assert_eq!(ran.results[begun..], [vec![], vec![], vec![row]], "{url}");

        let after = db.run_script(&["ROLLBACK".to_owned(), select]).await.complete().unwrap();
        assert!(after.concat().is_empty(), "{url}");
    }
}
