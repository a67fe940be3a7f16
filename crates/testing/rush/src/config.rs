//! Validates the arguments.

use std::path::Path;
use std::time::{Duration, SystemTime};

use dibs_model::{CampaignId, IdError, UserId, limits};
use rustix::process::{Resource, getrlimit};
use serde_json::Value;

use crate::args::{Mode, RushArgs};
use crate::identity::Identity;
use crate::scripts::Scripts;
use crate::selections::SelectionArgs;
use crate::target::{Target, TargetError};
use crate::terms::Keys;

/// Largest number of users. Each user needs 1 byte, and each attempt 20 bytes during shuffling and 8 bytes
/// afterwards.
const MAX_USERS: u64 = 50_000_000;
/// Largest number of accounts of all bots.
const MAX_SCRIPT_ACCOUNTS: u64 = 1_000_000;
/// Largest number of attempts of a user.
const MAX_PRESSES_PER_USER: u64 = 1_000;
/// Largest number of attempts of all users.
const MAX_PRESSES: u64 = 100_000_000;
/// Largest number of connections. A client address has about this many ports for one server port.
const MAX_CONNECTIONS: u64 = 28_000;
/// Length of the entries of a draw if a test clock skips it. Even the slowest crowd claims in this time.
const SKIPPED_DRAW_SECONDS: u32 = 3_600;

/// Why the arguments are invalid. The message says what to change.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The server address or the admin key is invalid.
    #[error(transparent)]
    Target(#[from] TargetError),
    /// The campaign id is invalid.
    #[error("--campaign: {0}")]
    Campaign(IdError),
    /// The user names would be invalid.
    #[error("--user-prefix: {0}")]
    UserPrefix(IdError),
    /// The users cannot identify themselves like this.
    #[error("{0}")]
    Identity(String),
    /// The file is no definition of a campaign.
    #[error("--create: {0}")]
    Definition(String),
    /// A number is out of range.
    #[error("--{what} is {given}, allowed are {least} to {most}")]
    Range {
        /// Name of the argument.
        what: &'static str,
        /// Value as typed.
        given: f64,
        /// Smallest allowed value.
        least: f64,
        /// Largest allowed value.
        most: f64,
    },
    /// Too many attempts. The memory would not suffice.
    #[error("--users times --press is {0}, at most {MAX_PRESSES} attempts are sent in one rush")]
    TooManyPresses(u64),
    /// Open mode without a rate.
    #[error("--mode open needs --rate, the claims per second")]
    RateMissing,
    /// A rate or ramp in closed mode.
    #[error("--rate and --ramp belong to --mode open")]
    RateInClosedMode,
    /// An argument that only a crowd has.
    #[error("--{0} belongs to --mode crowd")]
    OnlyForCrowd(&'static str),
    /// Bots or a draw without a crowd.
    #[error("--scripts and --draw need a crowd: dibs rush --mode crowd, or dibs demo --crowd")]
    ScriptsWithoutCrowd,
    /// `--draw` for a campaign that has its own definition.
    #[error("--draw needs --create-stock. With --create, set draw_seconds in the file")]
    DrawWithoutStock,
    /// An argument that a crowd does not have.
    #[error("--{0} cannot be used with --mode crowd, where each user claims once after the opening")]
    NotForCrowd(&'static str),
}

/// When claims are sent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Pace {
    /// Each connection sends the next claim after the previous response.
    Closed,
    /// `rate` claims per second, reached after `ramp` seconds.
    Open { rate: f64, ramp: f64 },
    /// Users claim at even intervals `within` this time, after the bots.
    Crowd { within: Duration, people: u32, script_accounts: u32 },
}

/// Settings of the campaign to create before the load.
#[derive(Clone, Debug)]
pub(crate) struct Create {
    /// A JSON object.
    pub(crate) definition: Value,
    opens_in: Duration,
}

impl Create {
    /// Returns the request that creates the campaign now.
    pub(crate) fn body(&self, id: &CampaignId) -> String {
        let mut body = self.definition.clone();
        body["id"] = id.as_str().into();
        body["opens_at"] =
            humantime::format_rfc3339_millis(SystemTime::now() + self.opens_in).to_string().into();
        body.to_string()
    }
}

/// The definition of the campaign that the rush creates, if it creates one.
fn definition(args: &RushArgs) -> Result<Option<Value>, ConfigError> {
    if let Some(stock) = args.create_stock {
        let mut definition = args.scripts.definition(checked_count("create-stock", stock, limits::STOCK)?);
        if let Some(data) = &args.create_data {
            definition["data"] = data.clone().into();
        }
        return Ok(Some(definition));
    }

    let Some(file) = &args.create else { return Ok(None) };
    read_definition(file, args.round_seconds).map(Some).map_err(ConfigError::Definition)
}

/// Reads a definition. Its rounds keep their number and their periods, and follow each other every
/// `round_seconds`. All choices open at once.
fn read_definition(file: &Path, round_seconds: u32) -> Result<Value, String> {
    let name = file.display();
    let bytes = std::fs::read(file).map_err(|error| format!("cannot read {name}: {error}"))?;
    let mut definition: serde_json::Map<String, Value> =
        serde_json::from_slice(&bytes).map_err(|error| format!("{name} is not a JSON object: {error}"))?;

    definition.remove("choice_times");
    if let Some(Value::Object(rounds)) = definition.get_mut("rounds") {
        let length = |list: Value| list.as_array().map(|list| list.len() as u64);
        let listed = rounds.remove("at").and_then(length);
        let daily = rounds.remove("daily").and_then(length);
        let days = rounds.remove("days").and_then(|days| days.as_u64());
        rounds.retain(|field, _| {
            !matches!(
                field.as_str(),
                "zone" | "from" | "weekdays" | "except" | "open_seconds" | "midnight_zone"
            )
        });
        rounds.insert("every_seconds".to_owned(), round_seconds.into());
        if let Some(count) = listed.or(daily.zip(days).map(|(daily, days)| daily.saturating_mul(days))) {
            rounds.insert("count".to_owned(), count.into());
        }
    }
    Ok(definition.into())
}

/// Validated settings of a load test. Created with `try_from` from [`RushArgs`].
#[derive(Clone, Debug)]
pub struct RushConfig {
    pub(crate) target: Target,
    /// Where pages and attempts go.
    pub(crate) customers: Vec<Target>,
    pub(crate) campaign: CampaignId,
    pub(crate) create: Option<Create>,
    /// People, and the accounts of bots.
    pub(crate) users: u32,
    pub(crate) scripts: Option<Scripts>,
    /// Whether the run draws its campaign, if that has a draw. It never draws a campaign that it has not
    /// created.
    pub(crate) draws: bool,
    /// Whether the server has a test clock that the run may advance.
    pub(crate) owns_clock: bool,
    /// Attempts of a user in one round.
    pub(crate) press: u16,
    pub(crate) rounds: u16,
    pub(crate) selections: SelectionArgs,
    pub(crate) connections: usize,
    pub(crate) pace: Pace,
    pub(crate) early: f64,
    pub(crate) drop: f64,
    pub(crate) user_prefix: String,
    /// `None` if only the body names the user.
    pub(crate) identity: Option<Identity>,
    pub(crate) keys: bool,
    pub(crate) pages: bool,
    /// Whether a crowd loads its pages just before the opening.
    pub(crate) has_late_pages: bool,
    pub(crate) duration: Option<Duration>,
    pub(crate) patience: Duration,
    pub(crate) check: bool,
    pub(crate) seed: u64,
}

impl RushConfig {
    /// Where the connection with this number goes.
    pub(crate) fn customers_at(&self, connection: usize) -> &Target {
        &self.customers[connection % self.customers.len()]
    }

    pub(crate) fn is_crowd(&self) -> bool {
        matches!(self.pace, Pace::Crowd { .. })
    }

    /// Lets the run skip the time until its draw.
    pub(crate) fn with_own_clock(mut self) -> RushConfig {
        if let Some(seconds) =
            self.create.as_mut().and_then(|create| create.definition.get_mut("draw_seconds"))
        {
            *seconds = SKIPPED_DRAW_SECONDS.into();
        }
        RushConfig { owns_clock: true, ..self }
    }

    /// Returns the name of the user with this number.
    pub(crate) fn user(&self, number: u32) -> String {
        format!("{}{number}", self.user_prefix)
    }

    /// The header line that names the user with this number. Empty if only the body does.
    pub(crate) fn identify(&self, number: u32) -> String {
        self.identify_with(number, &Keys::new())
    }

    /// Like [`RushConfig::identify`]. A JWT also has these facts.
    pub(crate) fn identify_with(&self, number: u32, facts: &Keys) -> String {
        self.identity.as_ref().map(|identity| identity.header(&self.user(number), facts)).unwrap_or_default()
    }
}

impl TryFrom<RushArgs> for RushConfig {
    type Error = ConfigError;

    fn try_from(args: RushArgs) -> Result<Self, ConfigError> {
        let target = Target::parse(&args.url, args.admin_key.as_deref())?;
        let customers = match &args.public_url {
            Some(urls) => {
                urls.split(',').map(|url| Target::parse(url.trim(), None)).collect::<Result<_, _>>()?
            }
            None => vec![target.clone()],
        };
        let identity = Identity::new(&args.identity).map_err(ConfigError::Identity)?;
        // A public port ignores API keys.
        let is_backend = args.identity.backend_only || args.admin_key.is_some() && args.public_url.is_none();
        let identity = identity.or_else(|| is_backend.then(|| Identity::Backend(target.authorization())));
        let campaign = CampaignId::new(&args.campaign).map_err(ConfigError::Campaign)?;

        let people = checked_count("users", args.users, MAX_USERS)?;
        let scripts = scripts(&args)?;
        let script_accounts = scripts.map_or(0, |scripts| scripts.count * scripts.accounts);
        let users = people + u64::from(script_accounts);
        let press = checked_count("press", args.press, MAX_PRESSES_PER_USER)?;
        if users * press > MAX_PRESSES {
            return Err(ConfigError::TooManyPresses(users * press));
        }
        let most_rounds = (MAX_PRESSES / (users * press)).min(MAX_PRESSES_PER_USER / press);
        let rounds = checked_count("rounds", args.rounds, most_rounds)?;

        let longest = format!("{}{users}", args.user_prefix);
        UserId::check(&longest).map_err(ConfigError::UserPrefix)?;
        let mut definition = definition(&args)?;
        if let (Some(definition), Some(Identity::Header(_) | Identity::Jwt(_))) = (&mut definition, &identity)
        {
            definition["customers_claim"] = true.into();
        }
        let create = definition.map(|definition| Create { definition, opens_in: args.opens_in });
        let pace = pace(&args, script_accounts)?;
        let connections = connections(&args, users)?;

        Ok(RushConfig {
            target,
            customers,
            campaign,
            draws: create.is_some() && (args.scripts.draw || scripts.is_some()),
            owns_clock: false,
            create,
            users: users as u32,
            scripts,
            press: press as u16,
            rounds: rounds as u16,
            selections: args.selections,
            connections,
            pace,
            early: checked_number("early", args.early, 0.0, 1.0)?,
            drop: checked_number("drop", args.drop, 0.0, 1.0)?,
            user_prefix: args.user_prefix,
            identity,
            keys: args.keys,
            pages: args.pages,
            has_late_pages: args.late_pages,
            duration: args.duration,
            patience: args.patience,
            check: !args.no_check,
            seed: args.seed.unwrap_or_else(|| fastrand::u64(..)),
        })
    }
}

fn scripts(args: &RushArgs) -> Result<Option<Scripts>, ConfigError> {
    let given = &args.scripts;
    if (given.scripts.is_some() || given.draw) && args.mode != Mode::Crowd {
        return Err(ConfigError::ScriptsWithoutCrowd);
    }
    if given.draw && args.create_stock.is_none() {
        return Err(ConfigError::DrawWithoutStock);
    }
    let Some(count) = given.scripts else { return Ok(None) };
    let count = checked_count("scripts", count, MAX_SCRIPT_ACCOUNTS)?;
    let accounts = checked_count("accounts", given.accounts.unwrap_or(1), MAX_SCRIPT_ACCOUNTS / count)?;
    Ok(Some(Scripts {
        people: args.users as u32,
        count: count as u32,
        accounts: accounts as u32,
        has_one_identity: given.one_per_identity,
    }))
}

fn connections(args: &RushArgs, users: u64) -> Result<usize, ConfigError> {
    if args.mode != Mode::Crowd {
        return Ok(checked_count("connections", args.connections.unwrap_or(64), MAX_CONNECTIONS)? as usize);
    }
    let most = checked_count("connections", args.connections.unwrap_or(u64::MAX), u64::MAX)?;
    // The rest is for reading the campaign, and for the check.
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let possible = (files - files / 32).saturating_sub(160).clamp(1, MAX_CONNECTIONS);
    Ok(most.min(possible).min(users) as usize)
}

fn crowd_pace(args: &RushArgs, script_accounts: u32) -> Result<Pace, ConfigError> {
    let given = [
        ("press", args.press > 1),
        ("rounds", args.rounds > 1),
        ("early", args.early != 0.0),
        ("drop", args.drop != 0.0),
    ];
    if let Some((name, _)) = given.into_iter().find(|(_, is_given)| *is_given) {
        return Err(ConfigError::NotForCrowd(name));
    }
    let within = args.within.unwrap_or(Duration::from_secs(1));
    checked_number("within", within.as_secs_f64(), 0.0, 86_400.0)?;
    Ok(Pace::Crowd { within, people: args.users as u32, script_accounts })
}

fn pace(args: &RushArgs, script_accounts: u32) -> Result<Pace, ConfigError> {
    let ramp = args.ramp;
    match (args.mode, args.rate) {
        (Mode::Crowd, None) if ramp == 0.0 => crowd_pace(args, script_accounts),
        (Mode::Closed | Mode::Open, _) if args.within.is_some() => Err(ConfigError::OnlyForCrowd("within")),
        (Mode::Closed | Mode::Open, _) if args.late_pages => Err(ConfigError::OnlyForCrowd("late-pages")),
        (Mode::Closed, None) if ramp == 0.0 => Ok(Pace::Closed),
        (Mode::Closed | Mode::Crowd, _) => Err(ConfigError::RateInClosedMode),
        (Mode::Open, None) => Err(ConfigError::RateMissing),
        (Mode::Open, Some(rate)) => Ok(Pace::Open {
            rate: checked_number("rate", rate, 0.001, 10_000_000.0)?,
            ramp: checked_number("ramp", ramp, 0.0, 86_400.0)?,
        }),
    }
}

fn checked_count(what: &'static str, given: u64, most: u64) -> Result<u64, ConfigError> {
    if (1..=most).contains(&given) {
        Ok(given)
    } else {
        Err(ConfigError::Range { what, given: given as f64, least: 1.0, most: most as f64 })
    }
}

fn checked_number(what: &'static str, given: f64, least: f64, most: f64) -> Result<f64, ConfigError> {
    if (least..=most).contains(&given) {
        Ok(given)
    } else {
        Err(ConfigError::Range { what, given, least, most })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        rush: RushArgs,
    }

    fn config(extra: &[&str]) -> Result<RushConfig, ConfigError> {
        let campaign = ["rush", "--campaign", "summer"];
        let line = campaign[..if extra[0].starts_with("--campaign") { 1 } else { 3 }].iter().chain(extra);
        RushConfig::try_from(Cli::parse_from(line).rush)
    }

    fn refusal(extra: &[&str]) -> String {
        config(extra).unwrap_err().to_string()
    }

    #[test]
    fn valid_arguments_become_a_config() {
        let config = config(&["--users", "7", "--mode", "open", "--rate", "500", "--ramp", "2"]).unwrap();
        assert_eq!((config.users, config.press), (7, 1));
        assert_eq!(config.pace, Pace::Open { rate: 500.0, ramp: 2.0 });
        assert_eq!(config.user(3), "rush-3");
        assert!(config.check);
    }

    #[test]
    fn errors_name_the_argument_and_the_allowed_values() {
        assert_eq!(refusal(&["--users", "0"]), "--users is 0, allowed are 1 to 50000000");
        assert_eq!(refusal(&["--drop", "1.5"]), "--drop is 1.5, allowed are 0 to 1");
        assert_eq!(refusal(&["--early=NaN"]), "--early is NaN, allowed are 0 to 1");
        assert_eq!(refusal(&["--mode", "open"]), "--mode open needs --rate, the claims per second");
        assert_eq!(refusal(&["--rate", "5"]), "--rate and --ramp belong to --mode open");
        assert_eq!(
            refusal(&["--users", "50000000", "--press", "5"]),
            "--users times --press is 250000000, at most 100000000 attempts are sent in one rush"
        );
        assert!(refusal(&["--campaign=a b"]).starts_with("--campaign: campaign id has the character ' '"));
        assert!(refusal(&["--user-prefix", &"x".repeat(128)]).starts_with("--user-prefix: user id is"));
        assert!(refusal(&["--url", "ftp://a"]).starts_with("--url ftp://a: it must begin with http"));
        assert_eq!(refusal(&["--within", "1s"]), "--within belongs to --mode crowd");
        assert_eq!(refusal(&["--late-pages"]), "--late-pages belongs to --mode crowd");
        assert!(
            refusal(&["--mode", "crowd", "--press", "2"])
                .starts_with("--press cannot be used with --mode crowd")
        );
        assert!(refusal(&["--scripts", "5"]).starts_with("--scripts and --draw need a crowd"));
        assert!(refusal(&["--mode", "crowd", "--draw"]).starts_with("--draw needs --create-stock"));
        assert_eq!(
            refusal(&["--mode", "crowd", "--scripts", "1000", "--accounts", "1001"]),
            "--accounts is 1001, allowed are 1 to 1000"
        );
        assert!(refusal(&["--url", "nonsense"]).starts_with("--url nonsense: "));
    }
}
