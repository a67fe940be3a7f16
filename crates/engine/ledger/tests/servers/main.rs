//! Tests on real database servers. `interop/ledger` starts the servers, sets the variables below and runs the
//! tests.
//!
//! Each test has its own schema or prefix, so the tests can run at the same time.

mod admin;
mod coupon_table;
mod faults;
mod generated_tables;
mod load;
mod odd_tables;
mod proxy;
mod row_counts;
mod setup;

use std::sync::atomic::{AtomicU32, Ordering};

use dibs_conformance::{Database, conformance_tests, history::check_batch_boundaries};
use dibs_ledger::{AnyLedger, ServerOptions};
use dibs_sql::DatabaseUrl;

/// A database server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Server {
    Postgres,
    Mariadb,
    Mysql,
}

impl Server {
    /// URL of an empty database, for a user who may create schemas.
    fn url(self) -> String {
        let variable = match self {
            Server::Postgres => "DIBS_TEST_POSTGRES",
            Server::Mariadb => "DIBS_TEST_MARIADB",
            Server::Mysql => "DIBS_TEST_MYSQL",
        };
        std::env::var(variable).unwrap_or_else(|_| panic!("run interop/ledger, which sets {variable}"))
    }

    /// Creates a place for the tables of one test.
    fn place(self) -> Place {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        Place { server: self, name: format!("t{}_{number}", std::process::id()) }
    }
}

/// The tables of one test.
#[derive(Clone, Debug)]
struct Place {
    server: Server,
    /// Name of the schema, or prefix without the last `_`.
    name: String,
}

impl Place {
    fn parameter(&self) -> String {
        match self.server {
            Server::Postgres => format!("schema={}", self.name),
            Server::Mariadb | Server::Mysql => format!("prefix={}_", self.name),
        }
    }

    fn url(&self) -> String {
        format!("{}?{}", self.server.url(), self.parameter())
    }

    /// Name of a table in SQL.
    fn table(&self, name: &str) -> String {
        let separator = if self.server == Server::Postgres { "." } else { "_" };
        format!("{}{separator}{name}", self.name)
    }

    /// Creates a user for this test only, and returns the URL for it. The user has the name of the place.
    async fn url_with_own_user(&self) -> String {
        let (name, mut admin) = (&self.name, admin::Admin::connect(self.server).await);
        admin
            .run(&match self.server {
                Server::Postgres => {
                    format!("CREATE ROLE {name} LOGIN; CREATE SCHEMA {name} AUTHORIZATION {name}")
                }
                Server::Mariadb | Server::Mysql => {
                    format!("CREATE USER {name}; GRANT ALL ON dibs.* TO {name}")
                }
            })
            .await;
        self.url().replace("dibs@", &format!("{name}@"))
    }

    fn open_with(&self, options: &ServerOptions) -> AnyLedger {
        open(&self.url(), options)
    }
}

fn open(url: &str, options: &ServerOptions) -> AnyLedger {
    let url: DatabaseUrl = url.parse().expect("a valid URL");
    AnyLedger::open_later(&url, options).expect("valid options")
}

impl Database for Place {
    type Ledger = AnyLedger;

    async fn open(&self) -> AnyLedger {
        self.open_with(&ServerOptions::default())
    }

    fn survives_close(&self) -> bool {
        true
    }
}

async fn check_boundaries(server: Server) {
    for (seed, cuts) in
        [(11, &[1, 40, 41, 70_000, 70_001, 300_000][..]), (12, &[5, 9]), (13, &[]), (14, &[77])]
    {
        check_batch_boundaries(&server.place(), &server.place(), seed, cuts).await;
    }
}

mod postgres {
    use super::*;
    conformance_tests!(Server::Postgres.place());

    #[tokio::test]
    async fn any_split_makes_the_same_tables() {
        check_boundaries(Server::Postgres).await;
    }
}

mod mariadb {
    use super::*;
    conformance_tests!(Server::Mariadb.place());

    #[tokio::test]
    async fn any_split_makes_the_same_tables() {
        check_boundaries(Server::Mariadb).await;
    }
}

mod mysql {
    use super::*;
    conformance_tests!(Server::Mysql.place());

    #[tokio::test]
    async fn any_split_makes_the_same_tables() {
        check_boundaries(Server::Mysql).await;
    }
}
