//! Declares that the database of a shared log was restored. The log gets the same records as a restored data
//! directory.

use std::{collections::BTreeMap, path::Path, sync::Arc};

use anyhow::ensure;
use dibs_backup::Scratch;
use dibs_cluster::{Database, DeclaredRestore};
use dibs_flow::{CLAIMS_TOPIC, identity::Origin, places};
use dibs_ledger::AnyLedger;
use dibs_log::{OpenError, Store, folder::COPIED_POSITION_FILE};

use crate::data;

/// Pauses the campaigns that may have lost wins, and sets their ranks and event ids aside. After an error,
/// the log can be sealed.
///
/// `data` is the data directory of a node, which need not exist. It must not be ahead of the database.
pub async fn declare_database_restored(
    database: &Database,
    ledger: &AnyLedger,
    data: &Path,
) -> anyhow::Result<()> {
    let folder = Scratch::new(data)?;
    let store = data::open(folder.path(), BTreeMap::new())?;
    let node_folder = open_node_folder(data)?;
    let restore = DeclaredRestore::begin(database, &store, node_folder.as_deref()).await?;
    if let Some(folder) = node_folder {
        folder.close()?;
    }

    for place in places(&store) {
        let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
        let origin = Origin::read(ledger, place.number).await?;
        ensure!(
            origin.compare(ledger, &log, &database.secret.fingerprint()).await?.is_none(),
            "the ledger has coupons that the log lacks, so the log is sealed. Save a dump of the ledger. Then restore it to an \
             earlier time than the log, or drop the tables that `dibs schema --ledger-only` lists, and run this command again"
        );
    }
    dibs_takeover::record_restore(&store, None, restore.time())?;
    restore.commit().await?;
    Ok(store.close()?)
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
