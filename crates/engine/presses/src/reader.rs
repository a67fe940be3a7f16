//! Answers questions from the topic.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    hash::BuildHasher,
    ops::Range,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use dibs_client::{
    ClientConfig, ClientError, ClientFuture, Cluster, OffsetSpec, TopicDescription, batch::Record,
};
use foldhash::quality::RandomState;
use tokio::{
    sync::{Mutex as AsyncMutex, OnceCell},
    time::{Instant, timeout},
};

use crate::{
    index::{BLOCK_RECORDS, Contents},
    line::IN_LINE,
    opening::Opening,
    record::{Gap, PRESSES_TOPIC, PressRecord, TokenRefusal},
    recorder::Recorder,
    rejections::{Rejection, Rejections},
    shared::SharedPresses,
    topic::{self, Found, Position},
};

/// How long the same opening is shown before the topic is read again. Many screens may show it during a rush.
const SHARED: Duration = Duration::from_secs(1);
/// Longest wait for the attempts of other nodes. The copying continues after it.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(10);
/// Longest time for which a poll waits for the topic. The reading continues after it.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);
/// Number of openings that are remembered.
const OPENINGS: usize = 64;

/// Reads the attempts of all nodes.
pub struct PressReader {
    client: ClientConfig,
    recorder: Arc<Recorder>,
    /// Whether several nodes write to the topic. Each of them numbers its own attempts only.
    is_shared: bool,
    shared: Option<Arc<dyn SharedPresses>>,
    /// Connects on first use.
    cluster: OnceCell<Cluster>,
    openings: Mutex<HashMap<OpeningKey, Arc<AsyncMutex<Followed>>>>,
    /// One question is answered at a time, because it can read much of the topic.
    look_up: AsyncMutex<()>,
    rejections: Rejections,
}

/// Campaign, opening time and stock. Staff can change the last two.
type OpeningKey = (Box<str>, i64, u64);

/// An opening, and how far the topic has been read for it.
struct Followed {
    opening: Opening,
    position: Position,
    read_at: Option<Instant>,
}

/// The attempts of a user in a campaign.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserPresses {
    /// In the order of their arrival.
    pub presses: Vec<PressRecord<'static>>,
    /// Since when all attempts are recorded, in µs since the epoch. `None` if none are.
    pub complete_since_us: Option<i64>,
}

/// The people who have pressed in a campaign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Crowd {
    /// Their number by round. Round 0 is the whole campaign.
    pub people: BTreeMap<u32, u64>,
    /// Since when all attempts are recorded, in µs since the epoch.
    pub complete_since_us: i64,
}

impl PressReader {
    /// `recorder` takes the attempts of this process. `is_shared` says that other nodes write to the topic
    /// too.
    pub fn new(client: ClientConfig, recorder: Arc<Recorder>, is_shared: bool) -> PressReader {
        PressReader {
            client,
            recorder,
            is_shared,
            shared: None,
            cluster: OnceCell::new(),
            openings: Mutex::default(),
            look_up: AsyncMutex::default(),
            rejections: Rejections::default(),
        }
    }

    /// Updates the topic from `shared` before each question.
    #[must_use]
    pub fn with_shared(self, shared: Option<Arc<dyn SharedPresses>>) -> PressReader {
        PressReader { shared, ..self }
    }

    /// Returns the connection, as soon as the topic is up to date.
    async fn refresh(&self) -> Result<&Cluster, ClientError> {
        if let Some(shared) = &self.shared {
            timeout(REFRESH_TIMEOUT, shared.refresh()).await.map_err(|_| ClientError::Timeout {
                what: "the recorded claims are still being read from the database".into(),
                seconds: REFRESH_TIMEOUT.as_secs(),
            })?;
        }
        self.cluster.get_or_try_init(|| Cluster::connect(self.client.clone())).await
    }

    /// Returns what is known about the opening of a campaign. Times are in µs since the epoch.
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub fn opening<'a>(
        &'a self,
        campaign: &'a str,
        opened_at_us: i64,
        sold_out_at_us: Option<i64>,
        stock: u64,
    ) -> ClientFuture<'a, Opening> {
        Box::pin(async move {
            // The opening is cached, and reads only new records. Once it is final, it reads none.
            let followed = self.followed_opening(campaign, opened_at_us, stock);
            let mut followed = followed.lock().await;
            let is_final = sold_out_at_us.is_some_and(|at| followed.opening.is_final(at));
            if !is_final && followed.read_at.is_none_or(|at| at.elapsed() >= SHARED) {
                self.follow(campaign, &mut followed).await?;
            }

            let mut opening = followed.opening.clone();
            if is_final {
                opening.recorded_until_us = self.recorder.recorded_until_us();
            }
            // Each node of a cluster has numbered only its own attempts.
            if self.is_shared {
                opening.renumber();
            }
            Ok(opening)
        })
    }

    /// The opening that all callers with these values share.
    fn followed_opening(&self, campaign: &str, opened_at_us: i64, stock: u64) -> Arc<AsyncMutex<Followed>> {
        let key = (campaign.into(), opened_at_us, stock);
        let mut openings = self.openings.lock().unwrap_or_else(PoisonError::into_inner);
        if openings.len() >= OPENINGS && !openings.contains_key(&key) {
            openings.clear();
        }

        let followed = openings.entry(key).or_insert_with(|| {
            let opening = Opening::new(opened_at_us, stock);
            Arc::new(AsyncMutex::new(Followed { opening, position: Position::default(), read_at: None }))
        });
        followed.clone()
    }

    /// Adds the records since the last time.
    async fn follow(&self, campaign: &str, followed: &mut Followed) -> Result<(), ClientError> {
        let recorded_until_us = self.recorder.recorded_until_us();
        let cluster = self.refresh().await?;
        if let Some(topic) = cluster.find_topic(PRESSES_TOPIC).await? {
            let Followed { opening, position, .. } = &mut *followed;
            let since_ms = opening.opened_at_us / 1_000;
            opening.recorded_from_us.get_or_insert(opening.opened_at_us);
            topic::read(cluster, topic, Some(campaign), Some(since_ms), position, |found| match found {
                Found::Press(_, press) => opening.add(&press),
                Found::Gap(gap) => opening.add_gap(gap),
            })
            .await?;
        }
        followed.opening.recorded_until_us = recorded_until_us;
        followed.read_at = Some(Instant::now());
        Ok(())
    }

    /// Returns why the latest attempt of a user has lost. `None` if it has not, or if that is not known yet.
    ///
    /// `since_ms` gives the time at which the campaign was created.
    pub async fn rejection(
        self: &Arc<Self>,
        campaign: &str,
        user: &str,
        since_ms: impl FnOnce() -> Option<i64>,
    ) -> Option<Rejection> {
        if let Some(mut cursor) = self.rejections.lock_if_due(campaign) {
            let reader = self.clone();
            let campaign = campaign.to_owned();
            let since_ms = since_ms();

            // A task of its own goes on reading after this poll has stopped waiting.
            let reading = tokio::spawn(async move {
                if let Err(error) = reader.read_rejections(&campaign, since_ms, &mut cursor.position).await {
                    tracing::warn!(campaign, %error, "the results of requests cannot be read from {PRESSES_TOPIC}");
                }
                cursor.read_at = Some(Instant::now());
            });
            let _ = timeout(POLL_TIMEOUT, reading).await;
        }
        self.rejections.find(campaign, user)
    }

    fn read_rejections<'a>(
        &'a self,
        campaign: &'a str,
        since_ms: Option<i64>,
        position: &'a mut Position,
    ) -> ClientFuture<'a, ()> {
        Box::pin(async move {
            let cluster = self.refresh().await?;
            let Some(topic) = cluster.find_topic(PRESSES_TOPIC).await? else { return Ok(()) };
            topic::read(cluster, topic, Some(campaign), since_ms, position, |found| {
                if let Found::Press(_, press) = found {
                    self.rejections.add(campaign, &press);
                }
            })
            .await
        })
    }

    /// Returns the campaigns in which a user has pressed, with the time of the latest attempt in µs. `user`
    /// has the spellings of the id.
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub fn campaigns_of<'a>(&'a self, user: [&'a str; 2]) -> ClientFuture<'a, HashMap<String, i64>> {
        Box::pin(async move {
            let mut campaigns = HashMap::new();
            self.search(&user, None, |found| {
                if let Found::Press(id, press) = found {
                    campaigns.insert(id.to_owned(), press.at_us);
                }
            })
            .await?;
            Ok(campaigns)
        })
    }

    /// Counts the different people who have pressed. `period` lasts from the creation of the campaign to its
    /// end. `round_at` gives the round of a time. All times are in µs.
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub fn crowd<'a>(
        &'a self,
        campaign: &'a str,
        period: Range<i64>,
        round_at: Box<dyn Fn(i64) -> u32 + Send + Sync + 'a>,
    ) -> ClientFuture<'a, Crowd> {
        Box::pin(async move {
            let since_us = period.start;
            let hasher = RandomState::default();
            let mut seen = HashSet::with_hasher(RandomState::default());
            let mut crowd = Crowd { people: BTreeMap::new(), complete_since_us: since_us };

            self.read_campaign(campaign, since_us, |found| match found {
                Found::Press(_, press) if TokenRefusal::has_name(&press.verdict) => {}
                Found::Press(_, press) => {
                    // A person counts once in the whole campaign, which is round 0, and once in each round.
                    for round in [0, round_at(press.at_us)] {
                        let is_new = seen.insert(hasher.hash_one((&press.user, round)));
                        *crowd.people.entry(round).or_default() += u64::from(is_new);
                    }
                }
                Found::Gap(gap) => {
                    crowd.complete_since_us = crowd.complete_since_us.max(gap.complete_since_us(&period))
                }
            })
            .await?;
            Ok(crowd)
        })
    }

    async fn read_campaign(
        &self,
        campaign: &str,
        since_us: i64,
        each: impl FnMut(Found<'_>),
    ) -> Result<(), ClientError> {
        let _turn = self.look_up.lock().await;
        let cluster = self.refresh().await?;
        let Some(topic) = cluster.find_topic(PRESSES_TOPIC).await? else { return Ok(()) };
        topic::read(cluster, topic, Some(campaign), Some(since_us / 1_000), &mut Position::default(), each)
            .await
    }

    /// Passes the attempts of these users to `each`, and all gaps, which are times in which attempts may be
    /// missing. Returns false if there is no topic.
    async fn search(
        &self,
        users: &[&str],
        campaign: Option<&str>,
        mut each: impl FnMut(Found<'_>),
    ) -> Result<bool, ClientError> {
        let _turn = self.look_up.lock().await;
        let cluster = self.refresh().await?;
        let Some(topic) = cluster.find_topic(PRESSES_TOPIC).await? else { return Ok(false) };

        let start = topic::offset(cluster, OffsetSpec::Earliest).await?;
        let end = topic::offset(cluster, OffsetSpec::Latest).await?;
        let retained = start..end;
        self.complete_index(cluster, &topic, retained.clone()).await?;

        if retained.start > 0 {
            // Retention has deleted earlier records. Report the time before the first remaining one as a gap.
            let deleted = |record: &Record<'_>| {
                each(Found::Gap(Gap { missing_from_us: 0, missing_until_us: record.timestamp * 1_000 }))
            };
            topic::read_range(cluster, &topic, retained.start..retained.start + 1, deleted).await?;
        }

        // The index names the ranges of offsets that can have these users or a gap.
        let parts = self.recorder.index().candidates(retained.clone(), users);
        for part in parts {
            topic::read_range(cluster, &topic, part, |record| {
                // An erasure appends copies of records before it deletes the originals.
                if record.is_second_copy(retained.start as u64) {
                    return;
                }
                match topic::decode(record, campaign) {
                    Some(Found::Press(_, press)) if !users.contains(&&*press.user) => {}
                    Some(found) => each(found),
                    None => {}
                }
            })
            .await?;
        }
        Ok(true)
    }

    /// Reads the records that the index of users lacks, and adds them. `retained` are the offsets that the
    /// topic has.
    ///
    /// Each block of records is added as soon as it is read. So a cancelled call leaves less work to the next
    /// one.
    async fn complete_index(
        &self,
        cluster: &Cluster,
        topic: &TopicDescription,
        retained: Range<i64>,
    ) -> Result<(), ClientError> {
        let (missing, hasher) = {
            let mut index = self.recorder.index();
            index.forget_before(retained.start);
            (index.missing(retained), index.hasher())
        };

        for part in missing {
            let mut start = part.start;
            let mut contents = Contents::default();
            topic::read_range(cluster, topic, part.clone(), |record| {
                let offset = record.offset as i64;
                if offset - start >= BLOCK_RECORDS {
                    self.recorder.index().add(start..offset, &std::mem::take(&mut contents));
                    start = offset;
                }
                match topic::decode(record, None) {
                    Some(Found::Press(_, press)) => contents.users.push(hasher.hash_one(&*press.user)),
                    Some(Found::Gap(_)) => contents.has_gap = true,
                    None => {}
                }
            })
            .await?;
            self.recorder.index().add(start..part.end, &contents);
        }
        Ok(())
    }

    /// Returns the attempts of a user. `period` is as for [`PressReader::crowd`].
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub fn of_user<'a>(
        &'a self,
        campaign: &'a str,
        user: &'a str,
        period: Range<i64>,
    ) -> ClientFuture<'a, UserPresses> {
        Box::pin(async move {
            let since_us = period.start;
            let users = &[user];
            let mut presses = BTreeMap::new();
            let mut complete_since_us = since_us;
            let search = self.search(users, Some(campaign), |found| match found {
                Found::Press(_, press) if press.at_us >= since_us => {
                    // A repeated attempt is recorded again with a higher count. Keep the highest count and
                    // not the last record, because an erasure can reorder records.
                    let key = (press.at_us, press.verdict.to_string());
                    if presses.get(&key).is_none_or(|known: &PressRecord<'_>| known.count <= press.count) {
                        presses.insert(key, press.into_owned());
                    }
                }
                Found::Press(..) => {}
                Found::Gap(gap) => complete_since_us = complete_since_us.max(gap.complete_since_us(&period)),
            });
            let has_topic = search.await?;
            if !has_topic {
                return Ok(UserPresses::default());
            }

            let mut presses: Vec<_> = presses.into_values().collect();
            if self.is_shared && presses.iter().any(|press| press.number.is_some()) {
                self.renumber(campaign, since_us, &mut presses).await?;
            }
            Ok(UserPresses { presses, complete_since_us: Some(complete_since_us) })
        })
    }

    /// Numbers attempts among those of all nodes. Each node has numbered only its own.
    async fn renumber(
        &self,
        campaign: &str,
        since_us: i64,
        presses: &mut [PressRecord<'_>],
    ) -> Result<(), ClientError> {
        for number in presses.iter_mut().filter_map(|press| press.number.as_mut()) {
            *number = 1;
        }

        self.read_campaign(campaign, since_us, |found| {
            let Found::Press(_, other) = found else { return };
            // A record with a higher count repeats one that was counted already.
            if other.count != 1 || !IN_LINE.contains(&&*other.verdict) {
                return;
            }
            let later = presses.iter_mut().filter(|press| press.at_us > other.at_us);
            for number in later.filter_map(|press| press.number.as_mut()) {
                *number += 1;
            }
        })
        .await
    }
}
