use std::path::Path;

use super::*;
use crate::tls::{Tls, TlsMode};

fn address(text: &str) -> Address {
    match text.parse() {
        Ok(DatabaseUrl::Postgres(address) | DatabaseUrl::Mysql(address)) => address,
        other => panic!("{text}: {other:?}"),
    }
}

/// Why an address is rejected before any connection.
fn refusal(text: &str) -> String {
    text.parse::<DatabaseUrl>().and_then(|url| url.check()).expect_err(text)
}

/// User, password and database as the driver reads them.
fn login(text: &str) -> (String, String, String) {
    let address = address(text);
    if address.url().starts_with("mysql") {
        let opts = mysql_async::Opts::from_url(address.url()).unwrap();
        return (opts.user().unwrap().into(), opts.pass().unwrap().into(), opts.db_name().unwrap().into());
    }
    let config: tokio_postgres::Config = address.url().parse().unwrap();
    let password = String::from_utf8(config.get_password().unwrap().to_vec()).unwrap();
    (config.get_user().unwrap().into(), password, config.get_dbname().unwrap().into())
}

#[test]
fn own_parameters_do_not_reach_the_driver() {
    let address = address(
        "postgres://dibs:secret@db.example:5433/shop?schema=dibs&sslmode=verify-full&\
         sslrootcert=/etc/ca.pem&connect_timeout=3",
    );
    assert_eq!(address.url(), "postgres://dibs:secret@db.example:5433/shop?connect_timeout=3");
    assert_eq!((address.schema(), address.tls().mode), ("dibs", TlsMode::VerifyFull));
    assert_eq!(address.tls().root_certificates.as_deref(), Some(Path::new("/etc/ca.pem")));
    assert_eq!(format!("{address} {address:?}"), ["postgres://dibs@db.example:5433/shop"; 2].join(" "));
}

#[test]
fn a_password_has_any_character_in_every_form_and_is_never_shown() {
    let marks = (' '..='~').filter(|c| !c.is_ascii_alphanumeric()).chain(['한']);
    let passwords =
        marks.flat_map(|c| [format!("42{c}Tiger"), format!("{c}Tiger{c}"), format!("Tiger@{c}x")]);
    for password in passwords {
        let encoded: String = password.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let quoted = password.replace('\\', "\\\\").replace('\'', "\\'");
        for text in [
            format!("postgres://dibs:{password}@db:5432/shop?connect_timeout=3"),
            format!("mysql://dibs:{password}@db/shop"),
            format!("mariadb://dibs:{encoded}@db/shop\n"),
            format!("postgres://db/shop?user=dibs&password={encoded}"),
            format!("jdbc:mysql://db:3306/shop?user=dibs&password={encoded}"),
            format!("host=db user=dibs password = '{quoted}' dbname=shop"),
        ] {
            assert_eq!(login(&text), ("dibs".into(), password.clone(), "shop".into()), "{text}");
            let shown = format!("{} {}", address(&text), without_password(&text));
            assert!(!shown.contains("Tiger") && !shown.contains("%54"), "{shown}");
        }
    }
}

#[test]
fn jdbc_drivers_decode_a_password_in_their_own_ways() {
    let password =
        |driver: &str| login(&format!("jdbc:{driver}://db/shop?user=me@cloud&password=a+b%21@c")).1;
    assert_eq!(["postgresql", "mysql", "mariadb"].map(password), ["a b!@c", "a b!@c", "a+b%21@c"]);
}

#[test]
fn a_refused_address_shows_no_password_and_becomes_no_file() {
    for text in [
        "jdbc:sqlserver://db;user=dibs;password=Tiger",
        "jdbc:oracle:thin:dibs/Tiger@db:1521:shop",
        "jdbc:mysql://db/shop?password=a&Tiger",
        "jdbc:mysql://db/shop?trustCertificateKeyStorePassword=Tiger",
        "postgres://db/shop?sslpassword=Tiger",
        "postgres://dibs:Tiger/shop",
        "postgres:/dibs:Tiger@db/shop",
        "dibs:Tiger@tcp(db:3306)/shop",
        "db.example:5432/shop",
        "Server=db;Uid=dibs;Pwd=Tiger",
        "user=dibs;password=Tiger",
        "Data Source=db;Password=Tiger",
        "host=db password=a Tiger",
        "host=db password='Tiger",
        "host=db user= password=Tiger dbname=shop",
        "\"jdbc:mariadb://db/shop?user=dibs&password=Tiger\"",
        "'postgres://dibs:Tiger@db/shop'",
        "\"host=db password=Tiger\"",
    ] {
        let shown = format!("{} {}", refusal(text), without_password(text));
        assert!(!shown.contains("Tiger"), "{shown}");
    }
}

#[test]
fn keywords_name_hosts_ports_and_sockets() {
    for (text, url) in [
        ("host=a,b port=1,2 dbname=shop", "postgres://a:1,b:2/shop"),
        ("host=a,::1 port=7 dbname='my shop' user=kim", "postgres://kim@a:7,[::1]:7/my%20shop"),
        ("host=/run/postgresql schema=dibs", "postgres://%2Frun%2Fpostgresql/"),
        ("hostaddr=10.0.0.1 port=7 password=''", "postgres:///?hostaddr=10.0.0.1&port=7"),
    ] {
        assert_eq!(address(text).url(), url);
        assert_eq!(text.parse::<DatabaseUrl>().unwrap().check(), Ok(()), "{text}");
    }
}

#[test]
fn usual_parameters_of_other_clients_are_accepted() {
    for text in [
        "jdbc:mysql://db:3306/shop?useSSL=false&allowPublicKeyRetrieval=true&serverTimezone=Asia/Seoul&\
         characterEncoding=UTF-8&useUnicode=true&rewriteBatchedStatements=true&prefix=dibs_",
        "jdbc:postgresql://a,b/shop?currentSchema=dibs&targetServerType=primary&reWriteBatchedInserts=true&\
         ApplicationName=shop&connectTimeout=3&loadBalanceHosts=true",
        "postgres://db/shop?target_session_attrs=primary&keepalives_count=3&client_encoding=UTF8&gssencmode=disable&\
         sslrootcert=&options=-c%20search_path%3Dshop",
    ] {
        assert_eq!(text.parse::<DatabaseUrl>().unwrap().check(), Ok(()), "{text}");
    }
}

#[test]
fn parameters_about_tls_mean_what_they_mean_to_their_client() {
    use TlsMode::{Disable, Prefer, Require, VerifyCa, VerifyFull};
    for (scheme, query, mode) in [
        ("postgres", "", Disable),
        ("postgres", "sslrootcert=ca.pem", VerifyCa),
        ("postgres", "sslmode=require&sslrootcert=ca.pem", VerifyCa),
        ("postgres", "sslmode=disable&sslrootcert=ca.pem", Disable),
        ("postgres", "sslcert=me.pem&sslkey=me.key", Prefer),
        ("postgres", "ssl=true", Require),
        ("postgres", "requiressl=1", Require),
        ("jdbc:postgresql", "ssl=true", VerifyFull),
        ("jdbc:postgresql", "ssl=true&sslmode=require", Require),
        ("mysql", "ssl-ca=ca.pem", VerifyCa),
        ("mysql", "require_ssl=true", VerifyFull),
        ("mysql", "require_ssl=true&verify_identity=false", VerifyCa),
        ("mysql", "require_ssl=true&verify_ca=false", Require),
        ("jdbc:mysql", "useSSL=false&requireSSL=true", Disable),
        ("jdbc:mysql", "useSSL=true", Prefer),
        ("jdbc:mysql", "useSSL=true&requireSSL=true", Require),
        ("jdbc:mysql", "useSSL=true&verifyServerCertificate=true", VerifyCa),
        ("jdbc:mysql", "useSSL=false&sslMode=VERIFY_IDENTITY", VerifyFull),
        ("jdbc:mariadb", "useSsl=true", VerifyFull),
        ("jdbc:mariadb", "useSsl=true&trustServerCertificate=true", Require),
        ("jdbc:mariadb", "sslMode=trust", Require),
    ] {
        assert_eq!(
            address(&format!("{scheme}://localhost/shop?{query}")).tls().mode,
            mode,
            "{scheme} {query}"
        );
    }
}

#[test]
fn a_demand_that_dibs_cannot_meet_is_refused_by_its_name() {
    for (scheme, parameter) in [
        ("postgres", "gssencmode=require"),
        ("postgres", "sslcrl=revoked.pem"),
        ("postgres", "require_auth=scram-sha-256"),
        ("postgres", "ssl_min_protocol_version=TLSv1.3"),
        ("postgres", "sslcert=me.pem"),
        ("postgres", "sslmode=yes"),
        ("postgres", "schema=a.b"),
        ("postgres", "schema="),
        ("jdbc:mysql", "allowPublicKeyRetrieval=false"),
        ("jdbc:mysql", "trustCertificateKeyStoreUrl=file:ca.jks"),
        ("jdbc:mysql", "useSSL=maybe"),
    ] {
        let why = refusal(&format!("{scheme}://db/shop?{parameter}"));
        assert!(why.contains(parameter.split('=').next().unwrap()), "{why}");
    }
}

#[test]
fn only_loopback_addresses_default_to_no_tls() {
    for url in ["mysql://u@localhost/d", "mysql://127.0.0.1:3306/d", "postgres://u:p@[::1]:5432/d"] {
        assert_eq!(address(url).tls().mode, TlsMode::Disable, "{url}");
    }
    for url in ["mysql://u@localhost.example/d", "postgres://10.0.0.1/d", "postgres://localhost:1,db/d"] {
        assert_eq!(address(url).tls().mode, TlsMode::Prefer, "{url}");
    }
}

#[test]
fn tables_of_dibs_are_in_the_schema_or_have_the_prefix() {
    let table = |url: &str| url.parse::<DatabaseUrl>().unwrap().own_table("outbox");
    assert_eq!(table("postgres://h/d"), Table::parse("public.outbox"));
    assert_eq!(table("postgres://h/d?schema=dibs"), Table::parse("dibs.outbox"));
    assert_eq!(table("mysql://h/d?prefix=dibs_"), Table::parse("dibs_outbox"));
    assert_eq!(table("sqlite:ledger.db"), Table::parse("outbox"));
}

#[test]
fn a_host_name_is_written_in_ascii() {
    for host in ["db.example", "xn--9t4b11yi5a.example", "10.0.0.1:3306", "[::1]"] {
        for scheme in ["mysql", "postgres"] {
            let url: DatabaseUrl = format!("{scheme}://김:비밀@{host}/쿠폰").parse().unwrap();
            assert_eq!(url.check(), Ok(()), "{url}");
        }
    }
    let error = refusal("mysql://u:secret@한국.example/d");
    assert!(error.contains("xn--") && !error.contains("secret"), "{error}");
}

#[test]
fn a_file_of_sqlite_has_a_name() {
    for text in ["", "sqlite:", "sqlite://", ":memory:", "sqlite::memory:"] {
        assert!(refusal(text).contains("names no file"), "{text}");
    }
    for (text, path) in [
        ("ledger.db", "ledger.db"),
        ("/data/env=prod/10:00@a.db", "/data/env=prod/10:00@a.db"),
        ("sqlite:host=db", "host=db"),
        ("jdbc:sqlite:my shop.db", "my shop.db"),
    ] {
        assert_eq!(text.parse(), Ok(DatabaseUrl::Sqlite(path.into())));
        assert_eq!(without_password(text), text);
    }
}

#[test]
fn no_text_makes_the_parser_panic() {
    let pieces: Vec<&str> =
        "postgres://|jdbc:mysql://|host=|password=|'|\\| |@|:|/|?|&|=|[|]|,|%|한|7|a".split('|').collect();
    let mut random = fastrand::Rng::with_seed(38);
    for _ in 0..50_000 {
        let text: String = (0..random.usize(..12)).map(|_| pieces[random.usize(..pieces.len())]).collect();
        if let Ok(DatabaseUrl::Postgres(address) | DatabaseUrl::Mysql(address)) = text.parse() {
            assert!(without_password(&text).starts_with(&address.to_string()), "{text}");
        }
    }
}

#[test]
fn a_client_key_can_be_pem_or_der() {
    use rustls::pki_types::{PrivateKeyDer, pem::PemObject};

    let testdata = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../engine/cluster/testdata");
    let pem = testdata.join("localhost.key.pem");
    let der = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&der, PrivateKeyDer::from_pem_file(&pem).unwrap().secret_der()).unwrap();

    for key in [pem, der.path().to_owned()] {
        let tls = Tls { certificate: Some(testdata.join("localhost.pem")), key: Some(key), ..Tls::default() };
        tls.identity().unwrap().unwrap().keys_match().unwrap();
    }
}
