//! A second client of the server: another application, or its administrator.

use mysql_async::prelude::Queryable;

use crate::Server;

/// One connection, or a transaction in it.
pub(crate) enum Admin {
    Postgres(tokio_postgres::Client),
    /// Also MariaDB.
    Mysql(Box<mysql_async::Conn>),
}

impl Admin {
    pub(crate) async fn connect(server: Server) -> Admin {
        match server {
            Server::Postgres => {
                let url = server.url().replace("dibs@", "postgres@");
                let (client, connection) =
                    tokio_postgres::connect(&url, tokio_postgres::NoTls).await.unwrap();
                tokio::spawn(connection);
                Admin::Postgres(client)
            }
            Server::Mariadb | Server::Mysql => {
                let opts = mysql_async::Opts::from_url(&server.url().replace("dibs@", "root@")).unwrap();
                let opts = mysql_async::OptsBuilder::from_opts(opts)
                    .prefer_socket(false)
                    .init(vec!["SET autocommit = 1"]);
                Admin::Mysql(Box::new(mysql_async::Conn::new(opts).await.unwrap()))
            }
        }
    }

    /// Runs statements without results.
    pub(crate) async fn run(&mut self, sql: &str) {
        match self {
            Admin::Postgres(client) => client.batch_execute(sql).await.unwrap(),
            Admin::Mysql(conn) => conn.query_drop(sql.trim_end_matches(';')).await.unwrap(),
        }
    }

    /// Ends all sessions of a user.
    pub(crate) async fn end_sessions(&mut self, user: &str) {
        match self {
            Admin::Postgres(client) => {
                let sql = format!(
                    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'"
                );
                client.batch_execute(&sql).await.unwrap();
            }
            Admin::Mysql(conn) => {
                let sql = format!("SELECT id FROM information_schema.processlist WHERE user = '{user}'");
                let sessions: Vec<u64> = conn.query(sql).await.unwrap();
                for session in sessions {
                    // It is an error if the session has ended already.
                    let _ = conn.query_drop(format!("KILL {session}")).await;
                }
            }
        }
    }

    /// Returns the number in the first column of the first row.
    pub(crate) async fn number(&mut self, sql: &str) -> i64 {
        match self {
            Admin::Postgres(client) => client.query_one(sql, &[]).await.unwrap().get(0),
            Admin::Mysql(conn) => conn.query_first(sql).await.unwrap().unwrap(),
        }
    }
}
