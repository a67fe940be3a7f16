//! How commands of `dibs take-over` reach a log in a database. They need no running node.

use anyhow::Context;
use dibs_cluster::Database;
use dibs_ledger::{AnyLedger, ServerOptions};
use dibs_server::{
    config::{LogPlace, LogSetting},
    open_ledger,
};
use dibs_sql::DatabaseUrl;

use crate::cli::{ledger::LedgerLogin, outcome::InvalidConfig, secret::InstallationSecret};

/// The settings that a node has for its databases.
#[derive(clap::Args)]
pub(crate) struct NodeSettings {
    /// The database that has the log of the nodes
    #[arg(long, env = "DIBS_LOG", value_name = "URL", hide_env_values = true)]
    log: Option<LogSetting>,

    /// The ledger of the nodes [default: the database of --log]
    #[arg(long, env = "DIBS_LEDGER", value_name = "URL", hide_env_values = true)]
    ledger: Option<DatabaseUrl>,

    #[command(flatten)]
    login: LedgerLogin,

    #[command(flatten)]
    secret: InstallationSecret,
}

impl NodeSettings {
    /// `None` unless the log is in a database.
    pub(super) fn database(&self) -> anyhow::Result<Option<Database>> {
        let place = self.log.as_ref().map(LogSetting::place).transpose().context(InvalidConfig)?;
        let Some(LogPlace::Database(url)) = place else { return Ok(None) };
        let secret = self.secret.given()?.context("the log in a database is encrypted: set --secret-file");
        // The password of the ledger goes to no other database.
        let has_ledger = self.ledger.as_ref().is_none_or(|ledger| ledger.to_string() == url.to_string());
        let password = self.login.password()?;
        let password = if has_ledger { password } else { None };
        Ok(Some(Database { url, password, secret: secret.context(InvalidConfig)? }))
    }

    pub(super) fn open_ledger(&self, database: &Database) -> anyhow::Result<AnyLedger> {
        let options = ServerOptions { password: self.login.password()?, ..ServerOptions::default() };
        open_ledger(self.ledger.as_ref().unwrap_or(&database.url), &options, None)
    }
}

pub(super) fn block_on<T>(work: impl Future<Output = T>) -> std::io::Result<T> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work))
}
