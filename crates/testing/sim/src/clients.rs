//! Clients of both worlds. They send requests, retry those without an answer, and remember what they were
//! told.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use dibs_flow::{Answer, ClaimOutcome, CommandError, Flow};
use dibs_model::{
    CampaignSpec, CodeSource, Command, CommandKind, Keys, RULES, Rank, Setting, Timestamp, Verdict,
};

use crate::{
    check::{ClientAnswer, GateRefusal, History},
    commands,
    mutation::Mutation,
    report::Summary,
};

/// The choice and the quantity of a claim.
type Asked = (Keys, u32);

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) campaign: Arc<str>,
    pub(crate) action: Action,
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    Command(Command<'static>),
    /// Asks for the coupon of a user.
    Show {
        user: Arc<str>,
    },
}

impl Request {
    pub(crate) fn command(campaign: Arc<str>, command: Command<'static>) -> Request {
        Request { campaign, action: Action::Command(command) }
    }

    /// User id and idempotency key of a claim.
    fn claim(&self) -> Option<(&str, &str)> {
        match &self.action {
            Action::Command(Command::Claim { user, key, .. }) => Some((user, key)),
            _ => None,
        }
    }

    /// Choice and quantity of a claim.
    fn params(&self) -> Asked {
        match &self.action {
            Action::Command(Command::Claim { params: Some(params), .. }) => {
                (params.choice.clone(), params.quantity)
            }
            _ => (Keys::new(), 1),
        }
    }
}

/// What a client gets.
pub(crate) enum Response {
    Claim(ClaimOutcome),
    /// Whether the campaign exists, and whether the user has a coupon or waits for one.
    Shown {
        campaign: bool,
        user: bool,
    },
}

pub(crate) type Outcome = Result<Response, CommandError>;

/// What clients have been told before a request was sent. The response must not contradict it.
pub(crate) struct Expected {
    campaign: bool,
    user: bool,
    /// Rank that a claim with the same idempotency key has won, with its choice and quantity.
    win: Option<(Rank, Asked)>,
}

/// The clients of a world.
pub(crate) struct Clients {
    random: fastrand::Rng,
    pub(crate) campaigns: Vec<(Arc<str>, CampaignSpec)>,
    users: u32,
    /// Requests without a known outcome. Clients will retry them.
    retries: Vec<Request>,
    /// Requests with an answer. Some are sent again much later, as by a client or proxy that lost the answer.
    answered: Vec<Request>,
    latest_win: Option<Request>,
    /// Campaigns that clients know to exist.
    created: HashSet<Arc<str>>,
    /// Campaigns that clients have ever made a draft. Claims may not find them.
    drafts: HashSet<Arc<str>>,
    /// Campaigns that clients have asked to delete.
    deletions: HashSet<Arc<str>>,
    /// Campaign and user of every acknowledged win.
    winners: HashSet<(Arc<str>, String)>,
    /// Ranks of acknowledged wins by campaign, user and idempotency key.
    ranks: HashMap<(Arc<str>, String, String), (Rank, Asked)>,
    pub(crate) history: History,
    pub(crate) summary: Summary,
    /// First response that contradicts an earlier one.
    contradiction: Option<String>,
    /// Description of every step so far.
    pub(crate) transcript: Vec<String>,
}

impl Clients {
    pub(crate) fn new(mut random: fastrand::Rng, mutation: Mutation) -> Clients {
        let indexes = 0..random.u32(1..4);
        let campaigns: Vec<(Arc<str>, CampaignSpec)> =
            indexes.map(|i| (format!("c{i}").into(), commands::random_spec(&mut random, mutation))).collect();
        Clients {
            drafts: campaigns.iter().filter(|(_, spec)| spec.draft).map(|(id, _)| id.clone()).collect(),
            campaigns,
            users: random.u32(2..16),
            retries: Vec::new(),
            answered: Vec::new(),
            latest_win: None,
            created: HashSet::new(),
            deletions: HashSet::new(),
            winners: HashSet::new(),
            ranks: HashMap::new(),
            history: History::new(mutation),
            summary: Summary::default(),
            contradiction: None,
            transcript: Vec::new(),
            random,
        }
    }

    /// What has happened so far.
    pub(crate) fn totals(&self) -> Summary {
        let count = |kind| self.history.with_events.values().filter(|k| **k == kind).count() as u64;
        let [draws, changes, reminders, admissions] =
            [CommandKind::Draw, CommandKind::Change, CommandKind::Remind, CommandKind::Dequeue].map(count);
        Summary { draws, changes, reminders, admissions, ..self.summary }
    }

    pub(crate) fn log_step(&mut self, what: String) {
        self.transcript.push(what);
    }

    /// Fails if a response has contradicted an earlier one.
    pub(crate) fn check(&mut self) -> Result<(), String> {
        self.contradiction.take().map_or(Ok(()), Err)
    }

    pub(crate) fn random_campaign(&mut self) -> Arc<str> {
        self.campaigns[self.random.usize(..self.campaigns.len())].0.clone()
    }

    fn random_user(&mut self) -> String {
        format!("u{}", self.random.u32(..self.users))
    }

    /// A new claim, or a retry of any request.
    pub(crate) fn next_claim(&mut self) -> Request {
        if !self.retries.is_empty() && self.random.u32(..3) == 0 {
            return self.retries.swap_remove(self.random.usize(..self.retries.len()));
        }
        let user = self.random_user().into();
        let key = ["", "", "k1", "k2"][self.random.usize(..4)].into();
        let (campaign, spec) = &self.campaigns[self.random.usize(..self.campaigns.len())];
        let params = commands::random_params(&mut self.random, spec);
        Request::command(campaign.clone(), Command::Claim { user, key, params })
    }

    /// The claim that has won last, as from a client that has lost the response. A node that is behind does
    /// not know that win.
    pub(crate) fn repeat_latest_win(&mut self) -> Request {
        self.latest_win.clone().unwrap_or_else(|| self.next_claim())
    }

    /// A command of any kind, or a late duplicate of an answered request.
    pub(crate) fn next_command(&mut self) -> Request {
        if !self.answered.is_empty() && self.random.u32(..4) == 0 {
            // `next_claim` repeats claims by chance, because it has few users and keys.
            let is_rare = |request: &&Request| matches!(&request.action, Action::Command(command) if command.kind() != CommandKind::Claim);
            let (earlier, later) = self.answered.split_at(self.random.usize(..self.answered.len()));
            return later.iter().chain(earlier).find(is_rare).unwrap_or(&later[0]).clone();
        }
        let index = self.random.usize(..self.campaigns.len());
        let (campaign, user) = (self.campaigns[index].0.clone(), self.random_user());
        match commands::random_command(&mut self.random, user) {
            Some(command) => {
                if matches!(&command, Command::Change { change, .. } if change.has(Setting::Draft)) {
                    self.drafts.insert(campaign.clone());
                }
                if matches!(command, Command::DeleteDraft) {
                    self.deletions.insert(campaign.clone());
                }
                Request::command(campaign, command)
            }
            None => self.creation(index, self.created.contains(&campaign)),
        }
    }

    /// Asks for the coupon of a user, often of one who has won.
    pub(crate) fn next_query(&mut self) -> Request {
        let campaign = self.random_campaign();
        Request { campaign, action: Action::Show { user: self.random_user().into() } }
    }

    /// Campaign and codes of an import, before or after the wins that need them.
    pub(crate) fn next_import(&mut self) -> (Arc<str>, Vec<String>) {
        let mut lists = self.campaigns.iter().filter(|(_, spec)| spec.codes == CodeSource::Imported);
        let campaign = lists.next().map(|(id, _)| id.clone()).unwrap_or_else(|| self.random_campaign());
        let first = self.random.u32(..20);
        let list = (first..first + self.random.u32(1..6)).map(|n| format!("{campaign}-{n}")).collect();
        (campaign, list)
    }

    /// The request that creates a campaign. After an upgrade, a retry has a newer rules version.
    pub(crate) fn creation(&self, index: usize, is_retry: bool) -> Request {
        let (campaign, spec) = self.campaigns[index].clone();
        let rules = if is_retry { RULES } else { spec.rules };
        Request::command(campaign, Command::Create(Box::new(CampaignSpec { rules, ..spec })))
    }

    pub(crate) fn expected(&self, request: &Request) -> Expected {
        let campaign = request.campaign.clone();
        let user = match (&request.action, request.claim()) {
            (Action::Show { user }, _) => self.winners.contains(&(campaign.clone(), user.to_string())),
            _ => false,
        };
        let win = request.claim().and_then(|(user, key)| {
            self.ranks.get(&(campaign.clone(), user.to_owned(), key.to_owned())).cloned()
        });
        Expected { campaign: self.created.contains(&campaign), user, win }
    }

    /// Takes back a request that its server can no longer answer.
    pub(crate) fn lost(&mut self, request: Request) {
        self.summary.unknown += 1;
        self.retries.push(request);
    }

    /// Records the outcome of a request. `now` is the time on the clock of the node.
    pub(crate) fn record(
        &mut self,
        flow: &Flow,
        now: Timestamp,
        (request, expected): (&Request, &Expected),
        outcome: Outcome,
    ) {
        if outcome.is_ok() {
            self.answered.push(request.clone());
            self.summary.answers += 1;
        }
        let campaign = request.campaign.clone();
        match outcome {
            Err(why) => {
                self.log_step(format!("{campaign} {:?}: {why}", request.action));
                self.summary.unknown += u64::from(why == CommandError::Unknown);
                self.retries.push(request.clone());
            }
            Ok(Response::Shown { campaign: exists, user }) => {
                self.log_step(format!("{campaign} {:?}: campaign {exists}, user {user}", request.action));
                let may_be_deleted = self.drafts.contains(&campaign) && self.deletions.contains(&campaign);
                if !exists && expected.campaign && !may_be_deleted || !user && expected.user {
                    self.contradict(request, "a coupon that a client knows is not found");
                }
            }
            Ok(Response::Claim(ClaimOutcome::Refused(verdict))) => {
                let partition = flow.partition(&campaign);
                let (user, key) = request.claim().expect("only claims pass the gate");
                let at = partition.state().next_offset();
                self.log_step(format!("{campaign} {user} {key:?} is refused at {at}: {verdict:?}"));
                self.compare(request, expected, verdict);
                let Action::Command(claim) = request.action.clone() else { unreachable!("it is a claim") };
                let (partition, clock) = (partition.number, now);
                self.history.refused.push(GateRefusal { partition, at, clock, verdict, campaign, claim });
            }
            Ok(Response::Claim(ClaimOutcome::Answered(answer))) => {
                self.log_step(format!(
                    "{campaign} offset {}: {:?} for {:?}",
                    answer.offset, answer.verdict, request.action
                ));
                self.compare(request, expected, answer.verdict);
                self.record_answer(flow, request, answer);
            }
        }
    }

    fn record_answer(&mut self, flow: &Flow, request: &Request, answer: Answer) {
        let (partition, campaign) = (flow.partition(&request.campaign), request.campaign.clone());
        let (verdict, offset) = (answer.verdict, answer.offset);
        let claim = request.claim().map(|(user, key)| (user.to_owned(), key.to_owned()));
        let code = match (verdict, &claim) {
            (Verdict::Won { rank }, Some((user, key))) => {
                self.summary.wins += 1;
                self.latest_win = Some(request.clone());
                self.winners.insert((campaign.clone(), user.clone()));
                let state = partition.state();
                let decided = state.campaign(&campaign).expect("decided");
                // Without an idempotency key, another claim can be a new attempt (rules 3).
                if !key.is_empty() || decided.spec().rules < 3 {
                    self.ranks
                        .insert((campaign.clone(), user.clone(), key.clone()), (rank, request.params()));
                }
                flow.codes().code(decided, rank)
            }
            _ => None,
        };
        if verdict == Verdict::Created {
            self.created.insert(campaign.clone());
        }
        // Signing is slow in debug builds, so only every eighth receipt is checked.
        let signed = answer.receipt.filter(|_| self.random.u32(..8) == 0);
        let receipt = signed.map(|(group, i)| group.receipt(i, flow.receipt_signer()));
        let partition = partition.number;
        self.history.answered.push(ClientAnswer {
            partition,
            offset,
            verdict,
            campaign,
            claim,
            code,
            receipt,
        });
    }

    /// Compares a verdict with what clients knew when they sent the request.
    fn compare(&mut self, request: &Request, expected: &Expected, verdict: Verdict) {
        if verdict == Verdict::UnknownCampaign
            && expected.campaign
            && !self.drafts.contains(&request.campaign)
        {
            self.contradict(request, "a campaign that a client has created is unknown");
        }
        if let Some((rank, params)) = expected.win.as_ref().filter(|_| verdict != Verdict::InvalidWish)
            && !(verdict == Verdict::KeyReused && *params != request.params())
            && verdict != (Verdict::AlreadyWon { rank: *rank })
        {
            self.contradict(
                request,
                &format!("the claim has won rank {rank}, its retry is told {verdict:?}"),
            );
        }
    }

    fn contradict(&mut self, request: &Request, what: &str) {
        let what = format!("contradiction: {what}: {} {:?}", request.campaign, request.action);
        self.contradiction.get_or_insert(what);
    }
}
