//! Heartbeats in a shared ledger, so that no standby, clone or restore drill displaces a running server
//! (docs/decisions/0040).
//!
//! Two servers with separate logs would oversell. Example: 60 of 100 units are sold when a standby starts
//! beside the original. Each would sell the remaining 40, for a total of 140.

use std::time::Duration;

use dibs_health::Task;
use dibs_ledger::{Ledger, LedgerError, Piece, TailChange, Track};
use dibs_model::Timestamp;
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep, timeout},
};

use super::{identity::Mismatch, tail::last_piece};

/// Time between two beats.
const INTERVAL: Duration = Duration::from_secs(1);
/// A server that misses its beats for this long counts as dead.
const SILENCE: Duration = Duration::from_secs(4);
/// Time between two looks at the beat of another server.
const POLL: Duration = Duration::from_millis(200);

/// The beats of this server.
pub struct Heartbeat {
    /// Names the machine, its boot and the data directory. It has no space.
    holder: String,
    /// Whether this server may use the ledger.
    is_free: watch::Sender<bool>,
    /// Held while the beat of another server is watched.
    watching: Mutex<()>,
    /// Held while a beat is written, so that no beat overwrites the clean stop.
    has_ended: Mutex<bool>,
    /// The health of [`Heartbeat::run`].
    pub task: Task,
}

fn track() -> Track {
    Track { topic: "heartbeat".into(), partition: 0 }
}

/// Returns the latest beat. It is empty after a clean stop, and `None` if no server has written one.
async fn read<L: Ledger>(ledger: &L) -> Result<Option<Box<str>>, LedgerError> {
    Ok(last_piece(ledger, &track()).await?.map(|piece| piece.content))
}

async fn write<L: Ledger>(ledger: &L, content: Box<str>) -> Result<(), LedgerError> {
    let piece = Piece { offsets: 0..1, erasures: 0, written_at: Timestamp(0), content };
    ledger.change_tail(track(), vec![TailChange::Put(piece)]).await
}

fn holder_of(beat: &str) -> &str {
    beat.split_once(' ').map_or(beat, |(holder, _)| holder)
}

impl Heartbeat {
    /// `holder` must be the same only for servers that cannot run at the same time. With `may_displace`,
    /// other servers do not count.
    pub fn new(holder: &str, may_displace: bool) -> Heartbeat {
        Heartbeat {
            holder: holder.replace(|c: char| !c.is_ascii_graphic(), "_"),
            is_free: watch::Sender::new(may_displace),
            watching: Mutex::new(()),
            has_ended: Mutex::new(false),
            task: Task::default(),
        }
    }

    /// Returns [`Mismatch::Alive`] if another server uses the ledger. The first call after that server's
    /// death takes a few seconds.
    pub async fn find_rival<L: Ledger>(&self, ledger: &L) -> Result<Option<Mismatch>, LedgerError> {
        self.watch(ledger, false).await
    }

    /// Like [`Heartbeat::find_rival`], but returns [`Mismatch::Stopped`] after a clean stop. A standby
    /// replaces only a failed server.
    pub async fn find_rival_of_standby<L: Ledger>(
        &self,
        ledger: &L,
    ) -> Result<Option<Mismatch>, LedgerError> {
        self.watch(ledger, true).await
    }

    /// Watches the heartbeat in the ledger until another server proves to be alive or dead. Returns `None` if
    /// this server may use the ledger, and otherwise the reason why not.
    ///
    /// A running server changes its beat regularly. An empty beat means that it has stopped cleanly.
    async fn watch<L: Ledger>(&self, ledger: &L, is_standby: bool) -> Result<Option<Mismatch>, LedgerError> {
        let _watching = self.watching.lock().await;
        if *self.is_free.borrow() {
            return Ok(None);
        }

        let mut latest = read(ledger).await?;
        let mut has_changed = false;
        let mut silent_since = Instant::now();
        while self.is_of_other_server(latest.as_deref()) && silent_since.elapsed() < SILENCE {
            sleep(POLL).await;
            let previous = std::mem::replace(&mut latest, read(ledger).await?);

            if let Some(beat) = latest.as_deref()
                && !beat.is_empty()
                && latest != previous
            {
                // A single change can be the delayed last beat of a dead server.
                if has_changed {
                    return Ok(Some(Mismatch::Alive(holder_of(beat).into())));
                }
                has_changed = true;
                silent_since = Instant::now();
            }
        }

        // A standby replaces only a server that has failed, not one that was stopped on purpose.
        if is_standby && latest.as_deref() == Some("") {
            return Ok(Some(Mismatch::Stopped));
        }
        self.is_free.send_replace(true);
        Ok(None)
    }

    fn is_of_other_server(&self, beat: Option<&str>) -> bool {
        beat.is_some_and(|beat| !beat.is_empty() && holder_of(beat) != self.holder)
    }

    /// Writes a beat that differs from all others.
    async fn beat<L: Ledger>(&self, ledger: &L) -> Result<(), LedgerError> {
        let nonce = getrandom::u64().expect("the operating system has random bytes");
        write(ledger, format!("{} {nonce}", self.holder).into()).await
    }

    /// Beats from the moment at which [`Heartbeat::find_rival`] has found none, until [`Heartbeat::end`].
    ///
    /// The beats continue during a stop, because open requests can take longer than the heartbeat timeout.
    pub async fn run<L: Ledger>(&self, ledger: &L) {
        let _running = self.task.running();
        drop(self.is_free.subscribe().wait_for(|is_free| *is_free).await);
        loop {
            let has_ended = self.has_ended.lock().await;
            if *has_ended {
                return;
            }
            let _ = self.task.track(self.beat(ledger)).await;
            drop(has_ended);
            sleep(INTERVAL).await;
        }
    }

    /// Records a clean stop, if the ledger answers soon. The next start then does not wait, and no standby
    /// takes over.
    pub async fn end<L: Ledger>(&self, ledger: &L) {
        let record = async {
            *self.has_ended.lock().await = true;
            let has_beaten = *self.is_free.borrow();
            if has_beaten && read(ledger).await?.is_none_or(|beat| holder_of(&beat) == self.holder) {
                write(ledger, "".into()).await?;
            }
            Ok::<_, LedgerError>(())
        };
        if !matches!(timeout(SILENCE, record).await, Ok(Ok(()))) {
            tracing::warn!("the ledger has not recorded this stop, so a standby can take it for a failure");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, future::poll_fn, pin::pin, thread};

    use dibs_ledger::SqliteLedger;
    use tokio::{join, runtime::Builder, select};

    use super::*;

    /// Runs a test on a paused clock, with a ledger in which the server `a` has crashed.
    fn after_crash(test: impl AsyncFnOnce(&SqliteLedger)) {
        let runtime = || Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let ledger = SqliteLedger::open_in_memory().unwrap();
        runtime().block_on(Heartbeat::new("a", true).beat(&ledger)).unwrap();
        let mut test = pin!(test(&ledger));
        runtime().block_on(poll_fn(|context| {
            let polled = test.as_mut().poll(context);
            // The clock would jump while the ledger's thread works. That thread answers in order, so this
            // waits until it is idle.
            thread::scope(|scope| drop(scope.spawn(|| runtime().block_on(read(&ledger)))));
            polled
        }));
    }

    #[test]
    fn a_changing_beat_is_a_rival() {
        after_crash(async |ledger| {
            let (live, second) = (Heartbeat::new("a", true), Heartbeat::new("b", false));
            select! {
                found = second.find_rival(ledger) => assert_matches!(found, Ok(Some(Mismatch::Alive(_)))),
                () = live.run(ledger) => unreachable!(),
            }
            second.end(ledger).await;
            assert_ne!(read(ledger).await.unwrap().as_deref(), Some(""));
        });
    }

    #[test]
    fn a_crashed_process_restarts_without_waiting() {
        after_crash(async |ledger| {
            let began = Instant::now();
            assert_matches!(Heartbeat::new("a", false).find_rival(ledger).await, Ok(None));
            assert_eq!(began.elapsed(), Duration::ZERO, "the clock is paused");
        });
    }

    #[test]
    fn the_delayed_last_beat_of_a_dead_server_is_no_rival() {
        after_crash(async |ledger| {
            let (dead, restarted) = (Heartbeat::new("a", true), Heartbeat::new("rebooted", false));
            let last_beat = async {
                sleep(POLL / 2).await;
                dead.beat(ledger).await.unwrap();
            };
            assert_matches!(join!(restarted.find_rival(ledger), last_beat), (Ok(None), ()));
        });
    }

    #[test]
    fn a_standby_yields_to_a_server_that_restarts_after_a_crash() {
        for polls in [0, 3, 6, 15] {
            after_crash(async |ledger| {
                let (restarted, standby) = (Heartbeat::new("a", false), Heartbeat::new("b", false));
                let restart = async {
                    assert_matches!(restarted.find_rival(ledger).await, Ok(None));
                    restarted.run(ledger).await;
                };
                let watch = async {
                    sleep(POLL * polls).await;
                    standby.find_rival_of_standby(ledger).await
                };
                select! {
                    found = watch => assert_matches!(found, Ok(Some(Mismatch::Alive(_))), "{polls}"),
                    () = restart => unreachable!(),
                }
            });
        }
    }

    #[test]
    fn a_standby_replaces_a_crashed_server_but_no_stopped_one() {
        after_crash(async |ledger| {
            assert_matches!(Heartbeat::new("b", false).find_rival_of_standby(ledger).await, Ok(None));

            let (first, standby) = (Heartbeat::new("a", true), Heartbeat::new("b", false));
            let stop = async {
                sleep(POLL / 2).await;
                first.end(ledger).await;
            };
            let (during_stop, (), ()) = join!(standby.find_rival_of_standby(ledger), first.run(ledger), stop);
            assert_matches!(during_stop, Ok(Some(Mismatch::Stopped)));
            assert_matches!(standby.find_rival_of_standby(ledger).await, Ok(Some(Mismatch::Stopped)));
            assert_matches!(Heartbeat::new("a", false).find_rival(ledger).await, Ok(None));
        });
    }
}
