//! Creating the tables, and errors of the configuration.

use std::assert_matches;

use dibs_conformance::Database;
use dibs_ledger::{Ledger, LedgerError, OpenError, ServerOptions};

use crate::{Server, admin::Admin, open};

async fn check_concurrent_migrations(server: Server) {
    let place = server.place();
    let ledgers: Vec<_> = (0..10).map(|_| place.open_with(&ServerOptions::default())).collect();
    let mut ready = tokio::task::JoinSet::new();
    for ledger in ledgers {
        ready.spawn(async move {
            ledger.ready().await.unwrap();
            ledger.acquire(0).await.unwrap().epoch
        });
    }
    let mut epochs = ready.join_all().await;
    epochs.sort_unstable();
    assert_eq!(epochs, (1..=10).collect::<Vec<_>>());
}

async fn check_newer_tables(server: Server) {
    let place = server.place();
    place.open().await.ready().await.unwrap();
    let mut admin = Admin::connect(server).await;
    admin.run(&format!("UPDATE {} SET version = version + 1", place.table("schema_version"))).await;
    let error = place.open().await.ready().await.unwrap_err();
    assert_matches!(error, OpenError::TooNew { found, known, .. } if found == known + 1, "{error}");
    assert!(!error.is_transient());
}

/// The shop may have a table with the same name.
async fn check_foreign_table(server: Server) {
    let place = server.place();
    let mut admin = Admin::connect(server).await;
    if server == Server::Postgres {
        admin.run(&format!("CREATE SCHEMA {} AUTHORIZATION dibs", place.name)).await;
    }
    for (table, columns) in [("coupons", "id INT"), ("schema_version", "version BIGINT, script TEXT")] {
        admin.run(&format!("CREATE TABLE {} ({columns})", place.table(table))).await;
        let error = place.open().await.ready().await.unwrap_err();
        assert!(error.to_string().contains("Dibs did not create") && !error.is_transient(), "{error}");
        admin.run(&format!("DROP TABLE {}", place.table(table))).await;
    }
    place.open().await.ready().await.unwrap();
}

/// The message says what an administrator has to grant. That is enough.
async fn check_missing_privilege(server: Server) {
    let place = server.place();
    let mut admin = Admin::connect(server).await;
    let user = &place.name;
    let url = match server {
        Server::Postgres => {
            admin.run(&format!("CREATE ROLE {user} LOGIN; CREATE SCHEMA {user}")).await;
            place.url().replace("dibs@", &format!("{user}@"))
        }
        Server::Mariadb | Server::Mysql => {
            let database = format!("db_{user}");
            admin
                .run(&format!("CREATE DATABASE {database}; CREATE USER {user}; GRANT USAGE ON *.* TO {user}"))
                .await;
            admin.run(&format!("GRANT SELECT ON {database}.* TO {user}")).await;
            place.url().replace("dibs@", &format!("{user}@")).replace("/dibs", &format!("/{database}"))
        }
    };
    let error = open(&url, &ServerOptions::default()).ready().await.unwrap_err();
    assert!(!error.is_transient());
    let message = error.to_string();
    if server == Server::Postgres {
        admin.run(&message[message.find("GRANT").unwrap_or_else(|| panic!("{message}"))..]).await;
    } else {
        assert!(message.contains(&format!("--grants \"'{user}'@'%'\"")), "{message}");
        let url: dibs_sql::DatabaseUrl = url.parse().unwrap();
        for name in dibs_ledger::TABLES.into_iter().chain(["schema_version"]) {
            let table = url.own_table(name).name;
            admin
                .run(&format!(
                    "GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER ON db_{user}.{table} TO {user}"
                ))
                .await;
        }
    }
    open(&url, &ServerOptions::default()).ready().await.unwrap();
}

async fn check_wrong_login(server: Server) {
    let options = ServerOptions { password: Some("marker".into()), connections: 1, accepts_replica: false };
    let url = server.place().url();
    for wrong in [url.replace("dibs@", "nobody@"), url.replace("/dibs", "/nowhere")] {
        let error = open(&wrong, &options).ready().await.unwrap_err();
        assert!(!error.is_transient() && !error.to_string().contains("marker"), "{error}");
    }
    // A server that is down can come back.
    let down = url.replace("127.0.0.1", "127.0.0.2");
    let ledger = open(&down, &options);
    assert!(ledger.ready().await.unwrap_err().is_transient());
    let answer = ledger.acquire(0).await;
    assert_matches!(answer, Err(LedgerError::Transient { .. }));
}

macro_rules! on_every_server {
    ($($check:ident as $name:ident,)*) => {
        mod postgres {
            $(#[tokio::test]
            async fn $name() {
                super::$check(crate::Server::Postgres).await;
            })*
        }
        mod mariadb {
            $(#[tokio::test]
            async fn $name() {
                super::$check(crate::Server::Mariadb).await;
            })*
        }
        mod mysql {
            $(#[tokio::test]
            async fn $name() {
                super::$check(crate::Server::Mysql).await;
            })*
        }
    };
}
pub(crate) use on_every_server;

on_every_server! {
    check_concurrent_migrations as ten_processes_can_migrate_at_once,
    check_newer_tables as tables_of_a_newer_version_are_refused,
    check_foreign_table as a_table_of_another_application_is_refused,
    check_missing_privilege as a_missing_privilege_is_reported_with_the_grant,
    check_wrong_login as a_wrong_login_is_not_retried,
}
