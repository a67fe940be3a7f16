//! Opens a log in a database that waits after a restore. It gets the same records as a restored data
//! directory.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use anyhow::{Context, ensure};
use dibs_backup::Scratch;
use dibs_cluster::{Database, RestoredLog, Tables};
use dibs_coupon::receipt::ReceiptSigner;
use dibs_flow::{CLAIMS_TOPIC, identity::Origin, latest_state, places};
use dibs_keys::Secret;
use dibs_ledger::AnyLedger;
use dibs_log::{
    OpenError, Store,
    folder::{COPIED_POSITION_FILE, RECEIPTS_FILE},
};
use dibs_takeover::Settlement;

use crate::data;

/// A log that an operator is about to decide on.
pub struct DatabaseRestore {
    /// What has come back.
    pub log: RestoredLog,
    secret: Secret,
    store: Arc<Store>,
    _folder: Scratch,
}

impl DatabaseRestore {
    /// Reads the log, and changes nothing. `data` is the data directory of a node, which need not exist.
    pub async fn read(database: &Database, data: &Path) -> anyhow::Result<DatabaseRestore> {
        let folder = Scratch::new(data)?;
        let store = data::open(folder.path(), BTreeMap::new())?;
        let log = RestoredLog::read(Box::new(Tables::new(database)), &store).await?;

        // A node that waits opens its directory again and again, so this leaves that one alone.
        let name = data::name_of(data);
        if log.returned.iter().all(|directory| directory.name != name)
            && let Some(node_folder) = open_node_folder(data)?
        {
            let is_ahead = log.lacks_records_of(&node_folder)?;
            node_folder.close()?;
            ensure!(
                !is_ahead,
                "{} has records that the database lacks, and nothing was changed. Start its node first, which writes them \
                 back. To give them up on purpose, move that directory away",
                data.display()
            );
        }
        Ok(DatabaseRestore { log, secret: database.secret.clone(), store, _folder: folder })
    }

    /// Whether the log has an earlier restore that nobody has counted. Blocks.
    pub fn awaits_count(&self) -> anyhow::Result<bool> {
        for place in places(&self.store) {
            if latest_state(&self.store, place, self.log.time())?.awaits_count() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Lets the log go on as it is, because the database has only moved.
    pub async fn accept_move(self) -> anyhow::Result<()> {
        self.log.accept_move().await?;
        Ok(self.store.close()?)
    }

    /// Pauses the campaigns that may have lost wins, sets their ranks and codes aside, and opens the log.
    /// With `missing_wins`, it resumes those that need nothing else. After an error, the log can be sealed.
    pub async fn declare(
        mut self,
        ledger: &AnyLedger,
        missing_wins: Option<u64>,
    ) -> anyhow::Result<Vec<Settlement>> {
        self.log.seal().await?;
        for place in places(&self.store) {
            let log = self.store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
            let origin = Origin::read(ledger, place.number).await?;
            ensure!(
                origin.compare(ledger, &log, &self.secret.fingerprint()).await?.is_none(),
                "the ledger has coupons that the log lacks, so the log is sealed. Save a dump of the ledger. Then restore it to \
                 an earlier time than the log, or drop the tables that `dibs schema --ledger-only` lists, and run this command \
                 again"
            );
        }

        let now = self.log.time();
        dibs_takeover::record_restore(&self.store, None, now)?;
        self.log.record_outage().await?;
        let settlements = dibs_takeover::record_settlements(&self.store, missing_wins, now)?;
        self.log.open().await?;
        self.store.close()?;
        Ok(settlements)
    }
}

/// `None` if it has no replica of a log, or if its node runs. That node writes its records back by itself.
fn open_node_folder(data: &Path) -> anyhow::Result<Option<Arc<Store>>> {
    if !data.join(COPIED_POSITION_FILE).exists() {
        return Ok(None);
    }
    match data::open_existing(data) {
        Err(error) if matches!(error.downcast_ref(), Some(OpenError::Locked { .. })) => Ok(None),
        opened => opened.map(Some),
    }
}

/// Writes the receipts of a directory that the log has gone on without, and says what to do with them.
pub(crate) fn save_forked_wins(store: &Arc<Store>, secret: &Secret, folder: &Path) -> anyhow::Result<String> {
    let receipts = dibs_takeover::sign_current_wins(store, &ReceiptSigner::new(secret), dibs_flow::now())?;
    let lines = String::from_iter(receipts.iter().map(|line| format!("{line}\n")));
    let file = folder.join(RECEIPTS_FILE);
    store
        .put_file(RECEIPTS_FILE, lines.as_bytes())
        .with_context(|| format!("cannot write {}", file.display()))?;
    Ok(format!(
        "Once a node is ready, give it the wins of this directory: dibs take-over receipts {}",
        file.display()
    ))
}
