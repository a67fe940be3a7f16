//! Kills a writer at different times and checks that the coupons match the stored progress.
//!
//! This cannot test a power failure, because the page cache survives the process. A unit test checks
//! `synchronous=FULL` instead.

use std::{
    env,
    io::{BufRead, BufReader, Write},
    path::Path,
    process::{Command, Stdio},
};

use dibs_conformance::{dump, history::coupon};
use dibs_ledger::{Change, Ledger, LedgerBatch, SqliteLedger};

const FOLDER: &str = "DIBS_LEDGER_CRASH_TEST";

/// Not a test on its own: the test below starts this function as a process and kills it. It commits batches
/// of growing size and prints the next offset after each commit.
#[test]
fn writer() {
    let Ok(folder) = env::var(FOLDER) else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let ledger = SqliteLedger::open(Path::new(&folder).join("ledger.db")).unwrap();
        let lease = ledger.acquire(0).await.unwrap();
        let mut from = lease.next_offset;
        for size in (1..200).cycle() {
            let to = from + size;
            let changes =
                (from..to).map(|o| (o, Change::Issued(coupon("summer", o as u32 + 1, 0, o)))).collect();
            ledger
                .commit(&LedgerBatch {
                    partition: 0,
                    epoch: lease.epoch,
                    from,
                    to,
                    changes,
                    fills_outbox: true,
                    ..LedgerBatch::default()
                })
                .await
                .unwrap();
            from = to;
            // Uses stderr directly, because the test harness captures the output of `println!`.
            if writeln!(std::io::stderr(), "committed {to}").is_err() {
                return;
            }
        }
    });
}

#[tokio::test]
async fn killed_at_any_moment_rows_and_progress_agree() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("ledger.db");
    let mut epoch = 0;
    for commits in [1, 2, 5, 17, 40, 90] {
        let mut child = Command::new(env::current_exe().unwrap())
            .args(["crash::writer", "--exact", "--nocapture"])
            .env(FOLDER, folder.path())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        let answered =
            |line: std::io::Result<String>| line.unwrap().strip_prefix("committed ")?.parse::<u64>().ok();
        let mut last =
            lines.by_ref().filter_map(answered).nth(commits - 1).expect("the writer is still running");
        child.kill().unwrap();
        child.wait().unwrap();
        // Later lines also report finished commits. The last line may be cut off, which can only make its
        // number smaller.
        last = last.max(lines.filter_map(answered).max().unwrap_or(0));

        let ledger = SqliteLedger::open(&path).unwrap();
        let dumped = dump(&ledger, &[0]).await;
        let next = dumped.next_offsets[0].unwrap();
        assert!(next >= last, "{last} was committed, but the ledger is at {next}");
        let offsets: Vec<u64> = dumped.coupons.iter().map(|coupon| coupon.offset).collect();
        assert_eq!(offsets, (0..next).collect::<Vec<_>>());
        assert_eq!(dumped.outbox.len() as u64, next);
        let db = rusqlite::Connection::open(&path).unwrap();
        let issued: u64 = db.query_row("SELECT issued FROM campaign_counts", [], |row| row.get(0)).unwrap();
        assert_eq!(issued, next);
        assert_eq!(dumped.windows, dumped.recomputed_windows());
        // The killed writer used one epoch, and this is the next one.
        let lease = ledger.acquire(0).await.unwrap();
        assert_eq!((lease.epoch, lease.next_offset), (epoch + 2, next));
        epoch = lease.epoch;
        ledger.close().await;
    }
}
