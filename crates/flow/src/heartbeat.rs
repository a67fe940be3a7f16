//! Signs of life of a server in a shared ledger, so that a restore drill does not displace it (docs/decisions/0040).

use std::time::Duration;

use dibs_ledger::{Ledger, LedgerError, Piece, TailChange, Track};
use dibs_model::Timestamp;
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep},
};

use crate::{clock::real_now, identity::Mismatch, tail::last_piece};

/// Time between two beats.
const INTERVAL: Duration = Duration::from_secs(1);
/// A server that misses its beats for this long counts as dead.
const SILENCE: Duration = Duration::from_secs(4);
/// Time between two looks at the beat of another server.
const POLL: Duration = Duration::from_millis(200);

/// The beats of this server.
pub struct Heartbeat {
    /// Names the machine and the data folder. It has no space.
    holder: String,
    /// Whether this server may use the ledger.
    is_free: watch::Sender<bool>,
    /// Held while the beat of another server is watched.
    watching: Mutex<()>,
}

fn track() -> Track {
    Track { topic: "heartbeat".into(), partition: 0 }
}

/// The latest beat. It is empty after a clean stop.
async fn read<L: Ledger>(ledger: &L) -> Result<Box<str>, LedgerError> {
    Ok(last_piece(ledger, &track()).await?.map(|piece| piece.content).unwrap_or_default())
}

async fn write<L: Ledger>(ledger: &L, beat: String) -> Result<(), LedgerError> {
    let piece = Piece { offsets: 0..1, erasures: 0, written_at: Timestamp(0), content: beat.into() };
    ledger.change_tail(track(), vec![TailChange::Put(piece)]).await
}

impl Heartbeat {
    /// `holder` must be the same only for servers that cannot run at the same time. With `may_displace`, other servers do not count.
    pub fn new(holder: &str, may_displace: bool) -> Heartbeat {
        let holder = holder.replace(|c: char| !c.is_ascii_graphic(), "_");
        Heartbeat { holder, is_free: watch::Sender::new(may_displace), watching: Mutex::new(()) }
    }

    /// Returns [`Mismatch::Alive`] if another server uses the ledger. The first call after that server's death takes a few seconds.
    pub async fn find_rival<L: Ledger>(&self, ledger: &L) -> Result<Option<Mismatch>, LedgerError> {
        let _watching = self.watching.lock().await;
        if *self.is_free.borrow() {
            return Ok(None);
        }
        let (first, start) = (read(ledger).await?, Instant::now());
        let other = first.split_once(' ').map(|(holder, _)| holder).filter(|holder| *holder != self.holder);
        while let Some(holder) = other.filter(|_| start.elapsed() < SILENCE) {
            sleep(POLL).await;
            match read(ledger).await? {
                beat if beat.is_empty() => break,
                beat if beat != first => return Ok(Some(Mismatch::Alive(holder.into()))),
                _ => {}
            }
        }
        self.is_free.send_replace(true);
        Ok(None)
    }

    /// Beats from the moment at which [`Heartbeat::find_rival`] has found none, until `stopped` is true.
    pub async fn run<L: Ledger>(&self, ledger: &L, mut stopped: watch::Receiver<bool>) {
        let beating = async {
            drop(self.is_free.subscribe().wait_for(|is_free| *is_free).await);
            for count in real_now().0.. {
                // The issuer reports a ledger that is not available.
                let _ = write(ledger, format!("{} {count}", self.holder)).await;
                sleep(INTERVAL).await;
            }
        };
        tokio::select! {
            () = beating => {}
            _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
        }
    }

    /// Spares the next server the wait for silence, if the ledger answers soon.
    pub async fn end<L: Ledger>(&self, ledger: &L) {
        let clear = async {
            let is_own = read(ledger).await?.split(' ').next() == Some(&self.holder);
            if is_own { write(ledger, String::new()).await } else { Ok(()) }
        };
        let _ = tokio::time::timeout(INTERVAL, clear).await;
    }
}
