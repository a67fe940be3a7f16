//! Environment variables that are empty, as compose files and Helm charts produce them.
//!
//! An empty variable counts as not set. It is rejected if nothing else sets the same, and if the default
//! would weaken security or use another place for the data.

use std::{collections::BTreeSet, ffi::OsStr};

use clap::{Arg, ArgMatches, FromArgMatches, error::ErrorKind, parser::ValueSource};
use dibs_log::folder::COPIED_TOPICS_FILE;
use dibs_server::{
    config::{LogSetting, ServerSettings},
    memory::{has_coupon_table, has_ledger_elsewhere},
};

use super::{
    Command, Dibs, command_tree, command_tree_for, config_file, dry_run, help,
    secret_variables::{self, chosen_commands},
    suggestions, unknown_variables,
};

const OTHER_FOLDER: &str = "Dibs would use a data directory in the current directory";
const OTHER_LEDGER: &str = "Dibs would use ledger.db in the data directory instead of your database";
const NO_TLS: &str = "Dibs would connect to Kafka without TLS and without a login";
const NO_LOGIN: &str = "Dibs could not identify your customers";

/// A variable, and what would happen without it. `None` if that is harmless.
type Risk = (&'static str, Option<&'static str>);

/// The names of the empty `DIBS_…` variables of this process.
pub(super) struct EmptyVariables(BTreeSet<String>);

impl EmptyVariables {
    pub(super) fn find() -> EmptyVariables {
        let empty = std::env::vars_os().filter(|(_, value)| value.is_empty());
        let names = empty.filter_map(|(name, _)| name.into_string().ok());
        EmptyVariables(names.filter(|name| name.starts_with("DIBS_")).collect())
    }

    /// Parses a command line as if these variables were not set.
    pub(super) fn parse(&self, args: &[impl AsRef<OsStr>]) -> Result<Dibs, clap::Error> {
        let root = command_tree_for(args.get(1).map(AsRef::as_ref));
        let command = self.remove_from(root.clone());

        // Secrets from variables and settings from the configuration file become flags.
        let args = args.iter().map(|arg| arg.as_ref().into()).collect();
        let args = secret_variables::complete(&root, &command, args)?;
        let args = config_file::complete(&command, args)?;

        let matches = command
            .try_get_matches_from(&args)
            .map_err(|error| suggestions::correct(error, &args))
            .map_err(|error| help::complete(error, self.remove_from(command_tree()), &args))?;

        let mut dibs = Dibs::from_arg_matches(&matches)?;
        dry_run::apply(&matches, &mut dibs.command);
        let is_service = matches!(dibs.command, Command::Serve(_) | Command::Broker(_) | Command::Relay(_));
        dibs.warnings = unknown_variables::check(&matches, is_service)?;

        self.reject_risky(&dibs.command, &root, &matches)?;
        Ok(dibs)
    }

    /// Rejects an empty variable whose absence would be dangerous. Its value was probably lost on the way.
    /// `self.0` has the names of the empty variables.
    fn reject_risky(
        &self,
        command: &Command,
        root: &clap::Command,
        matches: &ArgMatches,
    ) -> Result<(), clap::Error> {
        if self.0.is_empty() {
            return Ok(());
        }

        let risks = match command {
            // The command itself reports a file that it cannot read.
            Command::Serve(serve) => {
                serve.source.read().map(|given| server_risks(&given)).unwrap_or_default()
            }
            command => {
                // A variable does not matter if the command does not read it, or if a flag replaces it.
                let relevant = self.without_flag(root, matches);
                command_risks(command).into_iter().filter(|(name, _)| relevant.contains(*name)).collect()
            }
        };

        for (name, risk) in risks {
            if let Some(risk) = risk
                && self.0.contains(name)
            {
                let message = format!(
                    "{name} is empty, so {risk}. Give it a value, or remove the variable if you want this\n"
                );
                return Err(clap::Error::raw(ErrorKind::InvalidValue, message));
            }
        }
        Ok(())
    }

    fn name_of(&self, arg: &Arg) -> Option<&String> {
        self.0.get(arg.get_env()?.to_str()?)
    }

    fn remove_from(&self, command: clap::Command) -> clap::Command {
        if self.0.is_empty() {
            return command;
        }
        let command = command.mut_args(|arg| if self.name_of(&arg).is_some() { arg.env(None) } else { arg });
        command.mut_subcommands(|subcommand| self.remove_from(subcommand))
    }

    /// The variables that the chosen command reads, and that no flag replaces.
    fn without_flag(&self, command: &clap::Command, matches: &ArgMatches) -> BTreeSet<&str> {
        let unset = chosen_commands(command, matches).flat_map(|(command, given)| {
            command
                .get_arguments()
                .filter(|arg| given.value_source(arg.get_id().as_str()) != Some(ValueSource::CommandLine))
        });
        unset.filter_map(|arg| self.name_of(arg)).map(String::as_str).collect()
    }
}

fn command_risks(command: &Command) -> Vec<Risk> {
    let has_other_ledger = matches!(command, Command::Erase(erase) if has_ledger_elsewhere(&erase.data));
    vec![
        ("DIBS_DATA", Some(OTHER_FOLDER)),
        ("DIBS_LEDGER", has_other_ledger.then_some(OTHER_LEDGER)),
        ("DIBS_LOG_CONFIG", Some(NO_TLS)),
        ("DIBS_URL", Some("the command would go to a server on this machine")),
        ("DIBS_BOOTSTRAP_SERVER", Some("the command could go to a broker on this machine")),
    ]
}

/// Returns the variables of `dibs serve`, each with what would happen if it were empty, or `None` if that is
/// harmless. `given` has the settings of the flags, the other variables and the file.
fn server_risks(given: &ServerSettings) -> Vec<Risk> {
    // Where the data is.
    let is_node = given.log.as_ref().is_some_and(|log| log.folder().is_none());
    let has_kafka = given.log.as_ref().is_some_and(LogSetting::is_kafka);
    let folder = given.clone().with_defaults().data.expect("has a default");
    let has_folder = given.data.is_some() || (given.log.is_some() && !is_node);
    let was_node = folder.join(COPIED_TOPICS_FILE).exists();
    let has_password = given.ledger_password.is_some() || given.ledger_password_file.is_some();
    let has_other_ledger = has_password || has_ledger_elsewhere(&folder);

    // Who may call.
    let has_jwts =
        given.jwt_key.is_some() || given.jwt_hmac_secret_file.is_some() || given.jwt_issuer.is_some();
    let has_login = has_jwts || given.user_header.is_some() || given.links_only || given.demo_users;
    let no_login = (!has_login).then_some(NO_LOGIN);
    let no_key = given.admin_key.is_none().then_some("the API would need no key");
    let of_jwts = |setting: &Option<String>, risk| (has_jwts && setting.is_none()).then_some(risk);
    let has_open_broker = given.kafka_listen.is_some() && given.kafka_config.is_none();

    // Where coupons and events go.
    let loses_table = given.coupon_table.is_none() && has_coupon_table(&folder);
    let has_no_webhook = given.events.is_none() && given.webhook_secret_file.is_some();
    let has_brokers =
        given.brokers.is_some() || given.events.as_ref().is_some_and(|to| to.starts_with("kafka://"));

    vec![
        ("DIBS_DATA", (!has_folder).then_some(OTHER_FOLDER)),
        ("DIBS_LOG", (given.log.is_none() && was_node).then_some("this node would leave its cluster")),
        ("DIBS_LEDGER", (given.ledger.is_none() && has_other_ledger).then_some(OTHER_LEDGER)),
        ("DIBS_LEDGER_FILE", (given.ledger.is_none() && has_other_ledger).then_some(OTHER_LEDGER)),
        ("DIBS_COUPON_TABLE", loses_table.then_some("your coupon table would get no more rows")),
        ("DIBS_EVENTS", has_no_webhook.then_some("events would go to a topic instead of your webhook")),
        ("DIBS_LOG_CONFIG", (has_kafka && given.log_config.is_none()).then_some(NO_TLS)),
        ("DIBS_EVENTS_CONFIG", (has_brokers && given.events_config.is_none()).then_some(NO_TLS)),
        ("DIBS_KAFKA_CONFIG", has_open_broker.then_some("Kafka clients would need no login")),
        ("DIBS_ADMIN_KEY", no_key),
        ("DIBS_ADMIN_KEY_FILE", no_key),
        ("DIBS_CONFIG", no_key),
        ("DIBS_USER_HEADER", no_login),
        ("DIBS_JWT_KEY", no_login),
        ("DIBS_JWT_HMAC_SECRET", no_login),
        ("DIBS_JWT_HMAC_SECRET_FILE", no_login),
        ("DIBS_JWT_ISSUER", no_login.or(of_jwts(&given.jwt_issuer, "JWTs of any issuer would be accepted"))),
        (
            "DIBS_JWT_AUDIENCE",
            of_jwts(&given.jwt_audience, "JWTs that are meant for others could be accepted"),
        ),
        (
            "DIBS_JWT_REQUIRE",
            (has_jwts && given.jwt_require.is_empty()).then_some("a refresh token could pass as a login"),
        ),
        ("DIBS_JWT_ISSUER_USERS", of_jwts(&given.jwt_issuer_users, "users could get other ids")),
        (
            "DIBS_JWT_USER_CLAIM",
            of_jwts(&given.jwt_user_claim, "coupons would go to the user in the claim sub"),
        ),
    ]
}
