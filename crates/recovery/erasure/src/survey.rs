//! What the selected users have in the log: wins, places on waitlists, and entries in draws.

use std::collections::{BTreeSet, HashMap, HashSet};

use dibs_decide::{Campaign, State};
use dibs_flow::{CLAIMS_TOPIC, Place, command_reader, initial_state, now, places};
use dibs_log::Store;
use dibs_model::{Command, CommandKind, Rank, Timestamp, Verdict, alias::is_alias};

use crate::request::{Request, Selection};

/// Last version of the rules in which the entry of a draw is a hash of the user id.
const LAST_RULES_WITH_HASHED_ENTRIES: u32 = 4;

/// A `cancel` for a user who could never collect the coupon after the erasure.
pub(crate) struct Cancellation {
    pub(crate) partition: u32,
    pub(crate) campaign: String,
    pub(crate) command: Command<'static>,
}

impl Cancellation {
    pub(crate) fn is_of_reservation(&self) -> bool {
        matches!(self.command, Command::Cancel { rank: Some(_), .. })
    }
}

/// Name and value of a fact.
pub(crate) type Fact = (Box<str>, Box<str>);

/// An order, and the user whose win it has confirmed.
pub(crate) struct Payment {
    pub(crate) order: Box<str>,
    pub(crate) user: Box<str>,
}

/// The result of reading the whole log for one request.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) selection: Selection,
    /// Selected winners without an alias, by campaign and rank.
    pub(crate) owners: HashMap<String, HashMap<Rank, Box<str>>>,
    /// The first payments of granted coupons, which earlier owners may have made, by campaign and rank.
    pub(crate) earlier_payments: HashMap<String, HashMap<Rank, Payment>>,
    /// Selected users whose entry the log needs, by campaign.
    pub(crate) entrants: HashMap<String, HashSet<String>>,
    /// The facts that identify a selected user, such as a device, as name and value, by campaign.
    pub(crate) facts: HashMap<String, HashSet<Fact>>,
    /// In the order in which they must be appended.
    pub(crate) cancellations: Vec<Cancellation>,
    /// Campaigns in which a selected user must stay until the draw.
    pub(crate) pending_draws: BTreeSet<String>,
}

/// Users whom the last state cannot list, by campaign.
#[derive(Default)]
struct Seen {
    /// They have been on the waitlist.
    waited: HashMap<String, BTreeSet<String>>,
    /// They were in the list when it was drawn.
    drawn: HashMap<String, HashSet<String>>,
    /// Their claims had these facts that identify a person.
    facts: HashMap<String, HashSet<(String, Fact)>>,
}

impl Survey {
    /// Decides the whole log. Blocks.
    pub(crate) fn of(store: &Store, request: &Request) -> anyhow::Result<Survey> {
        let selects_campaigns = request.after_days.is_some() || !request.campaign.is_empty();
        Survey::with(store, &request.user, selects_campaigns, |states| request.select(states))
    }

    /// The same for a selection that another log has made.
    pub(crate) fn of_selection(store: &Store, selection: Selection) -> anyhow::Result<Survey> {
        let users = Vec::from_iter(selection.users.iter().cloned());
        Survey::with(store, &users, !selection.campaigns.is_empty(), |_| Ok(selection))
    }

    fn with(
        store: &Store,
        users: &[String],
        selects_campaigns: bool,
        select: impl FnOnce(&[State]) -> anyhow::Result<Selection>,
    ) -> anyhow::Result<Survey> {
        let users: HashSet<&str> = users.iter().map(String::as_str).collect();
        let may_be_selected = |user: &str| selects_campaigns || users.contains(user) || is_alias(user);
        let mut seen = Seen::default();
        let states = places(store).map(|place| seen.replay(store, place, &may_be_selected));
        let states = states.collect::<anyhow::Result<Vec<State>>>()?;
        let mut survey = Survey { selection: select(&states)?, ..Survey::default() };
        for (partition, state) in (0..).zip(&states) {
            for campaign in state.campaigns().iter().map(|listing| listing.load()) {
                survey.add_owners(campaign);
                survey.add_earlier_payments(campaign);
                survey.add_entrants(campaign, &mut seen);
                survey.add_facts(campaign.id().as_str(), &mut seen);
                survey.add_cancellations(campaign, partition, &seen, now().max(state.now()));
            }
        }
        Ok(survey)
    }

    fn is_erased(&self, campaign: &str, user: &str) -> bool {
        self.selection.contains(campaign, user) && !is_alias(user)
    }

    fn add_owners(&mut self, campaign: &Campaign) {
        let id = campaign.id().as_str();
        let wins = campaign.wins_after(0);
        let owners = wins.filter(|win| self.is_erased(id, win.user)).map(|win| (win.rank, win.user.into()));
        self.owners.insert(id.to_owned(), owners.collect());
    }

    fn add_earlier_payments(&mut self, campaign: &Campaign) {
        let first_payment = |rank| {
            let paid = campaign
                .with_replaced_ranks(rank)
                .filter(|rank| campaign.confirming_order(*rank).is_some())
                .last()?;
            let order = campaign.confirming_order(paid)?.into();
            Some((rank, Payment { order, user: campaign.win_by_rank(paid)?.user.into() }))
        };
        let payments = campaign.granted_wins().filter_map(|win| first_payment(win.rank));
        self.earlier_payments.insert(campaign.id().to_string(), payments.collect());
    }

    fn add_entrants(&mut self, campaign: &Campaign, seen: &mut Seen) {
        let id = campaign.id().as_str();
        let mut entrants = match campaign.awaits_draw() {
            true => campaign.draw_entries().map(str::to_owned).collect(),
            false => seen.drawn.remove(id).unwrap_or_default(),
        };
        entrants.retain(|user| self.is_erased(id, user));
        if !entrants.is_empty() && campaign.spec().rules <= LAST_RULES_WITH_HASHED_ENTRIES {
            self.entrants.insert(id.to_owned(), entrants);
        }
    }

    fn add_facts(&mut self, id: &str, seen: &mut Seen) {
        let facts = seen.facts.remove(id).into_iter().flatten();
        let facts = facts.filter(|(user, (_, value))| self.selection.contains(id, user) && !is_alias(value));
        self.facts.insert(id.to_owned(), facts.map(|(_, fact)| fact).collect());
    }

    /// Adds the commands that cancel the selected users' waitlist places and pending wins in a campaign.
    fn add_cancellations(&mut self, campaign: &Campaign, partition: u32, seen: &Seen, now: Timestamp) {
        let id = campaign.id().as_str();
        let waiting =
            seen.waited.get(id).into_iter().flatten().filter(|user| campaign.position_of(user).is_some());
        // An earlier erasure may have left an alias in a draw.
        let waiting: Vec<_> =
            waiting.filter(|user| self.selection.contains(id, user) || is_alias(user)).collect();

        // After the entry deadline, nobody can leave a draw. The campaign is only reported then.
        if campaign.awaits_draw() && campaign.draw_end().is_some_and(|end| now >= end) {
            if !waiting.is_empty() {
                self.pending_draws.insert(id.to_owned());
            }
            return;
        }

        let pending = campaign.wins_after(0).filter(|win| win.status.is_pending());
        let pending = pending.filter(|win| self.selection.contains(id, win.user));
        let cancel = |user: &str, rank| {
            let command = Command::cancel(user.to_owned(), rank, "");
            Cancellation { partition, campaign: id.to_owned(), command }
        };

        // The waitlist first, so that no free unit goes to another selected user.
        let cancellations: Vec<_> = waiting
            .iter()
            .map(|user| cancel(user, None))
            .chain(pending.map(|win| cancel(win.user, Some(win.rank))))
            .collect();
        self.cancellations.extend(cancellations);
    }
}

impl Seen {
    /// Decides a partition, and returns its state. On the way, it records what that state cannot tell about
    /// the users for whom `is_wanted` holds: their draws, facts and waitlist places.
    fn replay(
        &mut self,
        store: &Store,
        place: Place,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> anyhow::Result<State> {
        let log = store.partition(CLAIMS_TOPIC, place.number).expect("the topic has this partition");
        let mut state = initial_state();
        let mut events = Vec::new();

        command_reader(log, 0).pass_all(|entry| {
            let id = String::from_utf8_lossy(entry.key.unwrap_or_default());
            let command = entry.value.and_then(|value| Command::decode(value).ok());

            // The entrants are those at the moment of the draw, so read them before it is applied.
            if command.as_ref().is_some_and(|command| command.kind() == CommandKind::Draw)
                && let Some(campaign) = state.campaign(&id).filter(|campaign| campaign.awaits_draw())
            {
                let entrants = campaign.draw_entries().filter(|user| is_wanted(user));
                self.drawn.insert(id.to_string(), entrants.map(str::to_owned).collect());
            }
            if let Some(Command::Claim { user, params: Some(params), .. }) = &command
                && is_wanted(user)
            {
                // A fact that is no axis identifies a person, as a card does.
                let axes = state.campaign(&id).map_or(&[][..], |campaign| campaign.spec().allotment.axes());
                let personal =
                    params.facts.iter().filter(|(name, _)| axes.iter().all(|axis| axis.name() != *name));
                self.facts
                    .entry(id.to_string())
                    .or_default()
                    .extend(personal.map(|(name, value)| (user.to_string(), (name.into(), value.into()))));
            }

            let verdict = place.apply(&mut state, entry, &mut events);
            events.clear();
            if let (Verdict::Waitlisted { .. }, Some(Command::Claim { user, .. })) = (verdict, command)
                && is_wanted(&user)
            {
                self.waited.entry(id.into_owned()).or_default().insert(user.into_owned());
            }
        })?;
        Ok(state)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dibs_log::{MemoryStorage, StoreConfig};

    use super::*;

    /// Surveys the campaign `c` for these users. Each command has its time in ms.
    fn survey(users: &[&str], commands: &[(i64, String)]) -> Survey {
        let store = Store::open(Arc::new(MemoryStorage::new(1)), StoreConfig::default()).unwrap();
        store.create_topic(CLAIMS_TOPIC, 1).unwrap();
        let log = store.partition(CLAIMS_TOPIC, 0).unwrap();
        for (time, command) in commands {
            log.append(Some(b"c"), Some(command.as_bytes())).unwrap();
            log.commit(*time).unwrap();
        }
        let user = users.iter().map(|user| (*user).to_owned()).collect();
        Survey::of(&store, &Request { user, ..Request::default() }).unwrap()
    }

    fn command(time: i64, kind: &str, user: &str) -> (i64, String) {
        (time, format!(r#"{{"type":"{kind}","user":"{user}"}}"#))
    }

    /// A draw of one coupon, whose window ends at 2,000.
    fn draw(presses: &[(i64, String)]) -> Vec<(i64, String)> {
        let create = r#"{"type":"create","rules":4,"title":"t","stock":1,"opens_at":1000,"draw_seconds":1}"#;
        [&[(1_000, create.to_owned())], presses].concat()
    }

    #[test]
    fn only_users_in_the_drawn_list_need_an_entry() {
        let log = draw(&[
            command(1_100, "claim", "listed"),
            command(1_100, "claim", "other"),
            command(1_200, "claim", "left"),
            command(1_300, "cancel", "left"),
            command(2_100, "claim", "late"),
            (3_000, r#"{"type":"draw","seed":"0123456789abcdef"}"#.to_owned()),
            command(3_100, "claim", "after"),
        ]);
        let entrants = survey(&["listed", "left", "late", "after"], &log).entrants;
        assert_eq!(entrants["c"], ["listed".to_owned()].into());
    }

    #[test]
    fn nobody_leaves_a_draw_whose_window_has_ended() {
        let found = survey(&["kim"], &draw(&[command(1_100, "claim", "kim")]));
        assert!(found.cancellations.is_empty() && found.pending_draws.contains("c"));
        assert!(found.entrants["c"].contains("kim"));
    }

    #[test]
    fn places_are_given_up_before_reservations_and_aliases_leave_too() {
        const ALIAS: &str = "erased:0123456789abcdef01234567";
        let create = r#"{"type":"create","rules":4,"title":"t","stock":1,"hold_seconds":60,"waitlist":5}"#;
        let claims = ["ann", ALIAS, "kim", "stays"].map(|user| command(2, "claim", user));
        let found = survey(&["ann", "kim"], &[&[(1, create.to_owned())], &claims[..]].concat());
        let cancel = |user: &'static str, rank| Command::cancel(user, rank, "");
        let commands: Vec<_> = found.cancellations.into_iter().map(|found| found.command).collect();
        assert_eq!(commands, [cancel(ALIAS, None), cancel("kim", None), cancel("ann", Some(1))]);
    }
}
