//! The ledger of commands that work without a server.

use std::path::{Path, PathBuf};

use anyhow::Context;
use dibs_ledger::{AnyLedger, ServerOptions};
use dibs_server::{
    config::{ledger_password, read_coupon_table},
    open_ledger,
};
use dibs_sql::{DatabaseUrl as LedgerUrl, Password};

/// Password for a database server. Commands get it in the same way as the server.
#[derive(clap::Args)]
pub(super) struct LedgerLogin {
    /// Password for the ledger. Other users of this machine can see flags, so use the variable or a file
    #[arg(long, env = "DIBS_LEDGER_PASSWORD", value_name = "TEXT", hide_env_values = true)]
    ledger_password: Option<String>,

    /// File with the password for the ledger
    #[arg(long, env = "DIBS_LEDGER_PASSWORD_FILE", value_name = "FILE", conflicts_with = "ledger_password")]
    ledger_password_file: Option<PathBuf>,
}

impl LedgerLogin {
    pub(super) fn password(&self) -> anyhow::Result<Option<Password>> {
        ledger_password(self.ledger_password.as_deref(), self.ledger_password_file.as_deref())
    }

    /// Opens a ledger now, and creates its tables if they are missing. `table` is the file of
    /// `--coupon-table`.
    pub(super) async fn open(&self, url: &LedgerUrl, table: Option<&Path>) -> anyhow::Result<AnyLedger> {
        let password = self.password()?;
        let table = table.map(read_coupon_table).transpose()?;
        let options = ServerOptions { password, accepts_replica: true, ..ServerOptions::default() };
        let ledger = open_ledger(url, &options, table)?;
        ledger.ready().await.context("cannot open the ledger")?;
        Ok(ledger)
    }
}
