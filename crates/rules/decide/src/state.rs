//! The decisions of one partition.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    vec::Vec,
};
use core::ops::Bound;

use dibs_model::{
    CampaignId, CampaignSpec, Command, Offset, Rank, Round, Timestamp, Verdict,
    limits::{EARLY_REMOVALS, MAX_CLOCK_SKEW_MS, MIN_OUTAGE_MS},
};
use hashbrown::HashMap;

use crate::{
    campaign::Campaign,
    code_numbers::CodeNumbers,
    event::Event,
    listing::{Archive, Listing},
    record::{Context, Record},
    restore::Restore,
};

/// Maximum number of campaigns that one step of archiving looks at.
const STEP_CAMPAIGNS: usize = 2_000;
/// Written bytes after which a step of archiving ends.
const STEP_BYTES: usize = 1 << 20;

/// Index of a campaign in its [`State`], in the order of creation. It never changes.
pub type CampaignIndex = u32;

/// Time of the last change or win of a campaign, and its index.
pub type Touched = (Timestamp, CampaignIndex);

/// All decisions of one partition so far.
pub struct State {
    /// Highest append time so far. It never decreases, even if a broker's clock does (ARCHITECTURE: invariant
    /// 2).
    pub(crate) now: Timestamp,
    /// Offset after the last applied record.
    pub(crate) next: Offset,
    /// Index by campaign id. Never iterated, because the order depends on the seed.
    pub(crate) names: HashMap<CampaignId, CampaignIndex, foldhash::quality::FixedState>,
    pub(crate) campaigns: Vec<Listing>,
    /// Campaigns that have an intake topic.
    with_intake: BTreeSet<CampaignIndex>,
    /// All campaigns in the order of their ids.
    sorted: BTreeMap<CampaignId, CampaignIndex>,
    /// The part of `sorted` that is not archived.
    unarchived: BTreeMap<CampaignId, CampaignIndex>,
    /// Campaigns in which time alone changes something, by the next time at which it does.
    due: BTreeSet<(Timestamp, CampaignIndex)>,
    /// Campaigns whose draw can still happen, by their entry deadline.
    undrawn: BTreeSet<(Timestamp, CampaignIndex)>,
    /// All campaigns by [`Campaign::touched_at`].
    touched: BTreeSet<Touched>,
    /// Removed codes of campaigns that do not exist yet.
    pub(crate) early_removals: BTreeMap<CampaignId, CodeNumbers>,
    /// Oldest first.
    pub(crate) restores: VecDeque<Restore>,
    pub(crate) is_checkout_in_shop: bool,
    /// Campaigns with coupons that the shop's table has yet to withdraw.
    withdrawing: BTreeSet<CampaignIndex>,
    /// Campaigns that [have deadlines](Campaign::has_deadlines).
    with_deadlines: BTreeSet<CampaignIndex>,
    /// See [`State::ended_wins`].
    ended_wins: Vec<(CampaignIndex, Rank)>,
    /// Start and end of the latest gap between records that is long enough to be an outage. An `outage`
    /// command consumes it.
    pub(crate) silence: Option<(Timestamp, Timestamp)>,
    seed: u64,
}

impl State {
    /// Returns an empty state. The seed randomizes hash tables, so that users cannot choose colliding ids. It
    /// never changes a verdict.
    pub fn new(seed: u64) -> State {
        let hasher = foldhash::quality::FixedState::with_seed(seed);
        State {
            now: Timestamp(0),
            next: 0,
            names: HashMap::with_hasher(hasher),
            campaigns: Vec::new(),
            with_intake: BTreeSet::new(),
            sorted: BTreeMap::new(),
            unarchived: BTreeMap::new(),
            due: BTreeSet::new(),
            undrawn: BTreeSet::new(),
            touched: BTreeSet::new(),
            early_removals: BTreeMap::new(),
            restores: VecDeque::new(),
            is_checkout_in_shop: false,
            withdrawing: BTreeSet::new(),
            with_deadlines: BTreeSet::new(),
            ended_wins: Vec::new(),
            silence: None,
            seed,
        }
    }

    /// Applies one record and appends the events that it causes. An invalid command returns
    /// [`Verdict::Malformed`], and only advances offset and time.
    ///
    /// # Panics
    /// Panics if the offset is not higher than the last one. The caller has then lost its place in the log,
    /// and all later verdicts would be wrong.
    pub fn apply_record(&mut self, record: Record<'_>, events: &mut Vec<(CampaignIndex, Event)>) -> Verdict {
        self.advance(record.offset, record.timestamp);

        let campaign = record.key.and_then(|key| core::str::from_utf8(key).ok());
        let command = record.value.and_then(|value| Command::decode(value).ok());
        let (Some(campaign), Some(command)) = (campaign, command) else { return Verdict::Malformed };

        let context = Context {
            timeline: self.timeline(),
            restored_at: self.restores.back().map(|restore| restore.at),
            offset: record.offset,
            now: self.now,
            actor: record.actor,
            revision: record.revision,
            is_checkout_in_shop: self.is_checkout_in_shop,
            is_draw: false,
        };

        match (self.names.get(campaign), command) {
            // These four commands concern the whole partition.
            (_, Command::Restore { since, awaits_count }) => {
                let restore =
                    Restore::after(self.timeline(), context.offset, context.now, since, awaits_count);
                self.restores.push_back(restore);
                Verdict::Done
            }
            (_, Command::Counted) => {
                for restore in &mut self.restores {
                    restore.awaits_count = false;
                }
                Verdict::Done
            }
            (_, Command::Checkout { is_in_shop }) => {
                self.is_checkout_in_shop = is_in_shop;
                Verdict::Done
            }
            (_, Command::Outage { since }) => {
                self.give_time_back(since);
                Verdict::Done
            }
            (Some(&index), command) => {
                let emit = |event| events.push((index, event));
                self.update(index, |campaign| campaign.apply(context, &command, emit))
            }
            // A revision above 0 means that the sender expects an existing campaign, but there is none.
            (None, Command::Create(_)) if record.revision.is_some_and(|revision| revision > 0) => {
                Verdict::Stale
            }
            (None, Command::Create(spec)) => match CampaignId::new(campaign) {
                Ok(id) => self.create(context, id, spec, events),
                Err(_) => Verdict::Malformed,
            },
            (None, Command::RemoveCodes { from, to }) => {
                self.remove_codes_before_creation(campaign, from, to)
            }
            (None, _) => Verdict::UnknownCampaign,
        }
    }

    /// Changes a campaign, and keeps the indexes up to date.
    fn update<T>(&mut self, index: CampaignIndex, change: impl FnOnce(&mut Campaign) -> T) -> T {
        let listing = &mut self.campaigns[index as usize];
        if listing.is_archived() {
            self.unarchived.insert(listing.id().clone(), index);
        }

        let campaign = listing.load_mut(self.now);
        let due_at = campaign.due_at();
        let touched_at = campaign.touched_at();
        let undrawn_from = campaign.undrawn_from();
        let result = change(campaign);

        move_key(&mut self.undrawn, index, undrawn_from, campaign.undrawn_from());
        move_key(&mut self.due, index, due_at, campaign.due_at());
        move_key(&mut self.touched, index, touched_at, campaign.touched_at());
        set_member(&mut self.withdrawing, index, campaign.is_withdrawing());
        set_member(&mut self.with_deadlines, index, campaign.has_deadlines());
        set_member(&mut self.with_intake, index, campaign.spec().intake.is_some());
        self.ended_wins.extend(campaign.take_newly_ended().into_iter().map(|rank| (index, rank)));

        if campaign.is_deleted() {
            self.free_id(index);
        }
        result
    }

    /// Takes a deleted draft out of the indexes. Its removed codes stay removed for the next campaign with
    /// this id.
    fn free_id(&mut self, index: CampaignIndex) {
        let draft = self.campaigns[index as usize].load();
        self.names.remove(draft.id());
        self.sorted.remove(draft.id());
        self.unarchived.remove(draft.id());
        self.touched.remove(&(draft.touched_at(), index));
        if draft.code_numbers().removed() > 0 {
            self.early_removals.insert(draft.id().clone(), draft.code_numbers().clone());
        }
    }

    /// Extends open reservations by the length of an outage, and postpones a draw that it has covered. Only
    /// the time without records counts, because a record proves a running node. A second report of the same
    /// outage has no effect.
    fn give_time_back(&mut self, since: Timestamp) {
        let outage = self.silence.map(|(from, to)| (from.max(since), to));
        let Some((from, to)) = outage.filter(|(from, to)| to.0 - from.0 >= MIN_OUTAGE_MS) else { return };
        self.silence = None;
        let now = self.now;
        for index in self.with_deadlines.clone() {
            self.update(index, |campaign| {
                campaign.postpone_deadlines(from, to);
                campaign.postpone_draw(from, now);
            });
        }
    }

    /// Removes codes of a campaign that does not exist yet.
    fn remove_codes_before_creation(&mut self, campaign: &str, from: u32, to: u32) -> Verdict {
        let Ok(id) = CampaignId::new(campaign) else { return Verdict::Malformed };
        if self.early_removals.len() >= EARLY_REMOVALS && !self.early_removals.contains_key(&id) {
            return Verdict::UnknownCampaign;
        }
        self.early_removals.entry(id).or_default().remove(from, to);
        Verdict::Done
    }

    fn advance(&mut self, offset: Offset, timestamp: Timestamp) {
        assert!(offset >= self.next, "offset {offset} comes after {} has been applied", self.next);
        self.next = offset + 1;
        if timestamp.0.saturating_sub(self.now.0) >= MIN_OUTAGE_MS {
            self.silence = Some((self.now, timestamp));
        }
        self.now = self.now.max(timestamp);
    }

    fn create(
        &mut self,
        context: Context<'_>,
        id: CampaignId,
        spec: Box<CampaignSpec>,
        events: &mut Vec<(CampaignIndex, Event)>,
    ) -> Verdict {
        let removed_codes = self.early_removals.remove(&id).unwrap_or_default();
        let must_wait = self.may_repeat_lost_campaign(&spec, context.now);
        let mut campaign = Campaign::create(context, id, spec, removed_codes, self.timeline(), self.seed);
        if must_wait {
            campaign.wait_for_settlement(context);
        }
        events.push((self.add(campaign), Event::Campaign));
        Verdict::Created
    }

    /// Adds a new campaign, or the next one of a snapshot.
    pub(crate) fn add(&mut self, campaign: Campaign) -> CampaignIndex {
        let index = self.campaigns.len() as CampaignIndex;
        if campaign.is_deleted() {
            self.campaigns.push(Listing::new(campaign));
            return index;
        }

        self.names.insert(campaign.id().clone(), index);
        self.sorted.insert(campaign.id().clone(), index);
        self.unarchived.insert(campaign.id().clone(), index);
        move_key(&mut self.due, index, Timestamp::NEVER, campaign.due_at());
        move_key(&mut self.undrawn, index, Timestamp::NEVER, campaign.undrawn_from());
        self.touched.insert((campaign.touched_at(), index));
        set_member(&mut self.withdrawing, index, campaign.is_withdrawing());
        set_member(&mut self.with_deadlines, index, campaign.has_deadlines());
        set_member(&mut self.with_intake, index, campaign.spec().intake.is_some());
        let ended = campaign.wins_after(0).filter(|win| !win.status.is_live());
        self.ended_wins.extend(ended.map(|win| (index, win.rank)));

        self.campaigns.push(Listing::new(campaign));
        index
    }

    /// Archives some of the campaigns that ended long ago, from the index `from` on. Returns where the next
    /// step begins. `None` at the end of the list, or after a failed write.
    pub fn archive_idle(
        &mut self,
        archive: &Arc<dyn Archive>,
        now: Timestamp,
        from: CampaignIndex,
    ) -> Option<CampaignIndex> {
        let mut next = from as usize;
        let mut written = 0;
        while next < from as usize + STEP_CAMPAIGNS && written < STEP_BYTES {
            written += self.archive_if_idle(next, archive, now)?;
            next += 1;
        }
        Some(next as CampaignIndex)
    }

    /// See [`Listing::archive_if_idle`]. Also returns `None` after the last campaign.
    pub(crate) fn archive_if_idle(
        &mut self,
        index: usize,
        archive: &Arc<dyn Archive>,
        now: Timestamp,
    ) -> Option<usize> {
        let listing = self.campaigns.get_mut(index)?;
        let written = listing.archive_if_idle(archive, now, self.seed)?;
        if written > 0 && !listing.summary().is_deleted {
            self.unarchived.remove(listing.id());
        }
        Some(written)
    }

    /// A campaign that opens, or begins a round, after `now` and within this time.
    pub fn next_opening(&self, now: Timestamp, seconds: u32) -> Option<&Campaign> {
        let until = now.plus_seconds(seconds);
        self.due(until).find(|campaign| {
            let reopening = campaign.reopens_after(now);
            reopening.or_else(|| campaign.spec().next_opening(now)).is_some_and(|at| at <= until)
        })
    }

    /// The seed of its hash tables.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Whether the shop can use coupons in its own table, without a `redeem`.
    pub fn is_checkout_in_shop(&self) -> bool {
        self.is_checkout_in_shop
    }

    /// Whether any campaign has an open reservation or a draw to come, so that an outage must be recorded.
    pub fn has_deadlines(&self) -> bool {
        !self.with_deadlines.is_empty()
    }

    /// Number of campaigns, without deleted drafts.
    pub fn campaign_count(&self) -> usize {
        self.names.len()
    }

    /// Campaigns that have [withdrawals](Campaign::withdrawals).
    pub fn withdrawing(&self) -> impl Iterator<Item = &Campaign> {
        self.withdrawing.iter().map(|index| self.at(*index))
    }

    /// The wins that were cancelled or have expired, themselves or as their replacements. It skips the first
    /// `known` ones.
    ///
    /// The list only grows, so a reader can follow it at the cost of its news. It can repeat a win, or name
    /// one that was only replaced or is recovered since. Its order does not survive a snapshot.
    pub fn ended_wins(&self, known: usize) -> impl Iterator<Item = (&CampaignId, Rank)> {
        let news = self.ended_wins.get(known..).unwrap_or_default();
        news.iter().map(|(index, rank)| (self.campaigns[*index as usize].id(), *rank))
    }

    /// Campaigns that have an intake topic.
    pub fn with_intake(&self) -> impl Iterator<Item = &Listing> {
        self.with_intake.iter().map(|index| &self.campaigns[*index as usize])
    }

    /// Campaigns for which an `open`, `end`, `close`, `expire` or `remind` may be due at this time.
    pub fn due(&self, now: Timestamp) -> impl Iterator<Item = &Campaign> {
        self.due.range(..=(now, CampaignIndex::MAX)).map(|(_, index)| self.at(*index))
    }

    /// The first time from `now` on at which one of these commands may become due. [`Timestamp::NEVER`] if
    /// there is none.
    pub fn next_due(&self, now: Timestamp) -> Timestamp {
        let later = (Bound::Excluded((now, CampaignIndex::MAX)), Bound::Unbounded);
        let first_later = self.due.range(later).next().map(|(time, _)| *time);
        // A campaign that waits between two rounds for its opening stays due, which hides its later times.
        let hidden = self.due(now).flat_map(Campaign::due_times).filter(|time| *time >= now);
        hidden.chain(first_later).min().unwrap_or(Timestamp::NEVER)
    }

    /// Campaigns that still wait for their draw although the beacon has published its seed, each with that
    /// beacon round.
    pub fn due_draws(&self, now: Timestamp) -> impl Iterator<Item = (&Listing, Round)> {
        let ended = self.undrawn.range(..=(now, CampaignIndex::MAX));
        let campaigns = ended.map(|(end, index)| (&self.campaigns[*index as usize], *end));
        let rounds = campaigns.map(|(campaign, end)| (campaign, campaign.spec().beacon().round_after(end)));
        rounds.filter(move |(_, round)| round.at <= now)
    }

    /// Campaigns in the order of their last change or win, from the one after this position on.
    pub fn touched_after(&self, position: Touched) -> impl DoubleEndedIterator<Item = (Touched, &Listing)> {
        let after = (Bound::Excluded(position), Bound::Unbounded);
        self.touched.range(after).map(|position| (*position, &self.campaigns[position.1 as usize]))
    }

    /// Campaigns in the order of their ids, from the one after `id` on.
    pub fn campaigns_after<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a Listing> + use<'a> {
        let after = (Bound::Excluded(id), Bound::Unbounded);
        self.sorted.range::<str, _>(after).map(|(_, index)| &self.campaigns[*index as usize])
    }

    /// Like [`State::campaigns_after`], without [old](Listing::is_old) campaigns. Archived ones cost no time.
    pub fn current_after<'a>(
        &'a self,
        id: &str,
        now: Timestamp,
    ) -> impl Iterator<Item = &'a Listing> + use<'a> {
        let after = self.unarchived.range::<str, _>((Bound::Excluded(id), Bound::Unbounded));
        after.map(|(_, index)| &self.campaigns[*index as usize]).filter(move |campaign| !campaign.is_old(now))
    }

    /// Offset after the last applied record, where the next read starts.
    pub fn next_offset(&self) -> Offset {
        self.next
    }

    /// The restores of the log, oldest first.
    pub fn restores(&self) -> impl DoubleEndedIterator<Item = &Restore> {
        self.restores.iter()
    }

    /// Whether a restore [awaits its count](Restore::awaits_count).
    pub fn awaits_count(&self) -> bool {
        self.restores.back().is_some_and(|restore| restore.awaits_count)
    }

    /// Whether a new campaign must wait, because the lost records may have created and sold it too. They may
    /// also have published a draft.
    ///
    /// The time of the restore would be too early here. If rounds begin at once, their `opens_at` is the time
    /// of the creation, by the clock of its node.
    pub fn may_repeat_lost_campaign(&self, spec: &CampaignSpec, now: Timestamp) -> bool {
        let now = now.max(self.now);
        self.awaits_count() && spec.is_winnable_by(Timestamp(now.0.saturating_add(MAX_CLOCK_SKEW_MS)))
    }

    /// The [timeline](Restore::timeline) of the last applied record.
    pub fn timeline(&self) -> u32 {
        self.restores.back().map_or(0, |restore| restore.timeline)
    }

    /// Highest append time so far.
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// Finds a campaign by id.
    pub fn campaign(&self, id: &str) -> Option<&Campaign> {
        self.names.get(id).map(|index| self.at(*index))
    }

    /// Whether a campaign with this id is a draft. It loads no archived campaign.
    pub fn is_draft(&self, id: &str) -> bool {
        self.listing(id).is_some_and(|campaign| campaign.spec().draft)
    }

    /// Finds a campaign by id, without loading it from the archive.
    pub fn listing(&self, id: &str) -> Option<&Listing> {
        self.names.get(id).map(|index| &self.campaigns[*index as usize])
    }

    /// Which win has which imported code, and which codes were removed. `None` if the campaign does not exist
    /// and has no removed codes.
    pub fn code_numbers(&self, id: &str) -> Option<&CodeNumbers> {
        self.campaign(id).map(Campaign::code_numbers).or_else(|| self.early_removals.get(id))
    }

    /// Returns the campaign with this index.
    pub fn at(&self, index: CampaignIndex) -> &Campaign {
        self.campaigns[index as usize].load()
    }

    /// All campaigns in the order of creation, including [deleted drafts](Campaign::is_deleted).
    pub fn campaigns(&self) -> &[Listing] {
        &self.campaigns
    }
}

/// Moves a campaign in an index by time. The index leaves out [`Timestamp::NEVER`].
fn move_key(
    keys: &mut BTreeSet<(Timestamp, CampaignIndex)>,
    index: CampaignIndex,
    from: Timestamp,
    to: Timestamp,
) {
    if from != to {
        keys.remove(&(from, index));
        keys.extend((to != Timestamp::NEVER).then_some((to, index)));
    }
}

fn set_member(set: &mut BTreeSet<CampaignIndex>, index: CampaignIndex, is_member: bool) {
    if is_member {
        set.insert(index);
    } else {
        set.remove(&index);
    }
}
