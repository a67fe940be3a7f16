//! Imports partner codes: from a request into the topic `dibs.codes`, and from there into memory.

use std::sync::{Arc, Mutex};

use dibs_coupon::{Codes, REMOVED, is_code};
use dibs_keys::Secret;
use dibs_log::{
    PartitionLog, Store,
    batch::BatchBuilder,
    records::{Isolation, RecordError, RecordReader},
};
use dibs_model::{CampaignId, Verdict, limits};

use crate::{
    clock::Clock,
    error::FlowError,
    partition::append_queue::CommandError,
    settings::check_secret,
    storage::{
        batch_writer::{BATCH_BYTES, BatchWriter},
        remote::{RemoteLog, end_offset},
        topics::CODES_TOPIC,
    },
};

/// Why codes are not imported.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// A code is too long, or has a character that does not belong into a path or onto a voucher.
    #[error("line {line}: a code is 1 to {} letters, digits, '-' and '_'", limits::CODE_BYTES)]
    Code {
        /// The line, from 1.
        line: usize,
    },
    /// The log cannot be written now. Codes of earlier groups may have been imported.
    #[error("{0}")]
    Log(String),
}

/// What became of codes that were to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemovedCodes {
    /// Codes that were removed, now or earlier by the same request.
    pub removed: usize,
    /// Codes that stay, because a winner has them.
    pub given: usize,
}

/// Why codes are not removed. Some of them may be.
#[derive(Debug, thiserror::Error)]
pub enum RemoveCodesError {
    /// The log did not take the command.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The campaign has no imported codes.
    #[error("rejected: {}", .0.name())]
    Refused(Verdict),
    /// The codes are removed, but cannot be imported again yet. Repeat the request.
    #[error(transparent)]
    Import(#[from] ImportError),
}

/// Appends codes to `dibs.codes`, and reads the lists of codes from there.
pub(crate) struct CodeImport {
    log: Arc<PartitionLog>,
    cluster: Option<Arc<dyn RemoteLog>>,
    writer: BatchWriter,
    codes: Arc<Codes>,
    /// Reads what was written, by this node or by another one.
    reader: Mutex<RecordReader>,
}

impl CodeImport {
    /// # Panics
    /// If the topic does not exist.
    pub(crate) fn new(
        store: &Store,
        cluster: Option<Arc<dyn RemoteLog>>,
        clock: Clock,
        codes: Arc<Codes>,
    ) -> CodeImport {
        let log = store.partition(CODES_TOPIC, 0).expect("the topic was created");
        let reader = Mutex::new(RecordReader::new(log.clone(), 0, Isolation::All));
        let writer = BatchWriter::new(log.clone(), cluster.clone(), clock);
        CodeImport { log, cluster, writer, codes, reader }
    }

    /// Adds the codes that were written since the last time to their lists.
    pub(crate) fn catch_up(&self) -> Result<(), RecordError> {
        self.catch_up_without(&|_| false)
    }

    /// Like [`CodeImport::catch_up`], but leaves the lists of archived campaigns out of memory.
    pub(crate) fn catch_up_without(
        &self,
        is_archived: &dyn Fn(&CampaignId) -> bool,
    ) -> Result<(), RecordError> {
        let mut reader = self.reader.lock().expect("no panic while locked");
        reader.pass_all(|record| self.codes.lists.apply(record, is_archived))
    }

    /// Waits until the lists have every code that is in the log now. Without a cluster they always have.
    pub(crate) async fn reach_end(&self) -> Result<(), RecordError> {
        let Some(cluster) = &self.cluster else { return Ok(()) };
        if let Some(last) = end_offset(&**cluster, CODES_TOPIC, 0).await.checked_sub(1) {
            self.log.committed(last).await?;
        }
        self.catch_up()
    }

    /// Adds codes to the end of a campaign's list, durably. Codes that the list has already count once.
    /// Returns the length of the list.
    pub(crate) fn import<'c>(
        &self,
        campaign: &CampaignId,
        lines: impl Iterator<Item = &'c str>,
    ) -> Result<u64, ImportError> {
        let lines: Vec<&str> = lines.map(str::trim).collect();
        if let Some(i) = lines.iter().position(|code| !code.is_empty() && !is_code(code)) {
            return Err(ImportError::Code { line: i + 1 });
        }
        self.write_all(campaign, lines.into_iter().filter(|code| !code.is_empty()))?;
        Ok(self.codes.imported(campaign))
    }

    /// Takes codes out of a campaign's list, durably. Their numbers stay unused.
    pub(crate) fn remove(&self, campaign: &CampaignId, numbers: &[u32]) -> Result<(), ImportError> {
        let code = |number: &u32| self.codes.imported_code(campaign, *number);
        let marked = numbers.iter().filter_map(code).map(|code| format!("{REMOVED}{code}"));
        self.write_all(campaign, marked)
    }

    fn write_all(
        &self,
        campaign: &CampaignId,
        values: impl Iterator<Item = impl AsRef<str>>,
    ) -> Result<(), ImportError> {
        let mut batch = BatchBuilder::new();
        for value in values {
            batch.push(Some(campaign.as_str().as_bytes()), Some(value.as_ref().as_bytes()));
            if batch.size() >= BATCH_BYTES {
                self.write(std::mem::take(&mut batch))?;
            }
        }
        if batch.is_empty() { Ok(()) } else { self.write(batch) }
    }

    fn write(&self, batch: BatchBuilder) -> Result<(), ImportError> {
        let written = self.writer.write(&self.writer.encode(batch));
        written.map_err(|e| ImportError::Log(e.to_string()))?;
        self.catch_up().map_err(|e| ImportError::Log(e.to_string()))
    }
}

/// The codes of an installation: made from its secret, which must be the log's, or imported earlier.
pub fn load_codes(store: &Store, secret: &Secret) -> Result<Codes, FlowError> {
    check_secret(store, secret)?;
    let Some(log) = store.partition(CODES_TOPIC, 0) else { return Ok(Codes::new(secret.clone())) };
    let codes = Codes::with_log(secret.clone(), Some(log.clone()));
    RecordReader::new(log, 0, Isolation::All).pass_all(|record| codes.lists.apply(record, &|_| false))?;
    Ok(codes)
}
