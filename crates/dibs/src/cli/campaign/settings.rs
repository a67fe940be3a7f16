//! The options of `dibs campaign create` and `dibs campaign change`, made from the table of settings.

use clap::{
    Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, error::ErrorKind, parser::ValueSource,
    value_parser,
};
use dibs_api::settings::{IN_CHANGE, IN_CREATION, Settings};
use dibs_definition::UNSET;
use dibs_model::{
    Setting, Timestamp,
    campaign::{Kind, Value},
};
use serde_json::{Value as Json, json};

use super::{
    daily::DailyRounds,
    single_edits::{SingleEdits, parse_json},
};
use crate::cli::api_client::now;

pub(super) type NewSettings = SettingArgs<IN_CREATION>;
pub(super) type ChangedSettings = SettingArgs<IN_CHANGE>;

/// The settings that the user has given.
pub(super) struct SettingArgs<const PLACE: u8> {
    pub(super) values: Settings<PLACE>,
    pub(super) daily: DailyRounds,
    /// The names of the settings that return to their defaults.
    pub(super) unset: Vec<String>,
    pub(super) single_edits: SingleEdits,
}

impl<const PLACE: u8> Args for SettingArgs<PLACE> {
    fn augment_args(command: Command) -> Command {
        if PLACE == IN_CHANGE {
            let command = command.args(Settings::<PLACE>::all().map(change_option)).arg(unset_option());
            let command = SingleEdits::augment_args(DailyRounds::augment_args(command));
            DailyRounds::IDS
                .into_iter()
                .fold(command, |command, id| command.mut_arg(id, hide_default))
                .override_usage("dibs campaign change <ID> <OPTIONS>")
        } else {
            DailyRounds::augment_args(command.args(Settings::<PLACE>::all().map(create_option)))
        }
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<const PLACE: u8> FromArgMatches for SettingArgs<PLACE> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut fields = Settings::<PLACE>::all()
            .filter_map(|setting| Some((setting, field(matches, setting)?)))
            .peekable();
        let daily = DailyRounds::from_arg_matches(matches)?;
        let names = matches.try_get_many::<String>(UNSET).ok().flatten().into_iter().flatten();
        let unset = Vec::from_iter(names.map(|name| name.replace('-', "_")));
        let single_edits =
            if PLACE == IN_CHANGE { SingleEdits::from_arg_matches(matches)? } else { SingleEdits::default() };

        // With a required group, clap would list all options in one line.
        if fields.peek().is_none() && !daily.is_given() && unset.is_empty() && !single_edits.is_given() {
            let message = "give at least one setting, such as --stock 200. --help lists them\n";
            return Err(clap::Error::raw(ErrorKind::MissingRequiredArgument, message));
        }
        Ok(SettingArgs { values: fields.collect(), daily, unset, single_edits })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|args| *self = args)
    }
}

/// Only the server checks the ranges.
fn option(setting: Setting) -> Arg {
    let info = setting.info();
    let arg = Arg::new(info.name).long(info.name.replace('_', "-")).help(info.help);
    let last_word = info.name.rsplit('_').next().unwrap_or_default().to_uppercase();
    let unit = if matches!(&*last_word, "SECONDS" | "DAYS") { last_word.clone() } else { "N".to_owned() };
    match info.kind {
        // `--flag=false` turns it off.
        Kind::Flag => arg
            .action(ArgAction::SetTrue)
            .num_args(0..=1)
            .require_equals(true)
            .value_name("BOOL")
            .hide_default_value(true),
        Kind::U32(..) => arg.value_name(unit).value_parser(value_parser!(u32)),
        Kind::U64(..) => arg.value_name(unit).value_parser(value_parser!(u64)),
        Kind::Rate(_) => arg.value_name(unit).value_parser(number_or("unlimited")),
        Kind::Budget(_) => arg.value_name(unit).value_parser(number_or("none")),
        Kind::Time | Kind::End => arg.value_name("TIME"),
        Kind::Text(_) => arg.value_name(last_word),
        Kind::Object | Kind::Json => arg.value_name("JSON").value_parser(parse_json),
        Kind::OneOf(names) => arg.value_name(last_word).value_parser(names.to_vec()),
        Kind::Labels => {
            arg.long(info.name.trim_end_matches('s')).value_name("TEXT").action(ArgAction::Append)
        }
    }
}

/// Reads a number, or the word that stands for `null`.
fn number_or(word: &'static str) -> impl Fn(&str) -> Result<Json, String> + Clone {
    move |text| match text.parse::<u64>() {
        Ok(number) => Ok(number.into()),
        Err(_) if text == word => Ok(Json::Null),
        Err(_) => Err(format!("expected a whole number, or {word}")),
    }
}

fn change_option(setting: Setting) -> Arg {
    let info = setting.info();
    let effect = match (setting, info.kind) {
        (Setting::Stock, _) => ". Replaces earlier restocks, and none removes it",
        (Setting::Note | Setting::IntakeFilter, _) => ". \"\" removes it",
        (Setting::Limits, _) => ". Must list all limits. To change one, use --set-limit",
        (_, Kind::Labels) => ". Replaces all labels, and \"\" removes them",
        _ => "",
    };
    let limit = info.changes.summary().map(|rule| format!(" [{rule}]")).unwrap_or_default();
    let arg = option(setting).help(format!("{}{effect}{limit}", without_default(info.help)));
    match info.kind {
        Kind::Time => arg.value_parser(parse_new_opening),
        _ => arg,
    }
}

fn unset_option() -> Arg {
    Arg::new(UNSET)
        .long(UNSET)
        .value_name("SETTINGS")
        .value_delimiter(',')
        .action(ArgAction::Append)
        .help("Settings that return to their defaults, such as closes_at")
}

/// The defaults are those of `create`. With `change`, an omitted option keeps the campaign's value.
fn without_default(help: &str) -> &str {
    help.split_once(" [default").map_or(help, |(text, _)| text)
}

fn hide_default(arg: Arg) -> Arg {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    arg.help(without_default(&help).to_owned())
}

/// Rejects past times, because a mistyped year would open the campaign irreversibly. The server validates the
/// format.
fn parse_new_opening(text: &str) -> Result<String, &'static str> {
    match dibs_api::Time::parse(text) {
        Ok(time) if has_passed(Some(time)) => {
            Err("it is in the past. To open the campaign at once, use --opens-at now")
        }
        _ => Ok(text.to_owned()),
    }
}

/// Whether a time has come.
pub(super) fn has_passed(time: Option<Timestamp>) -> bool {
    time.is_some_and(|time| time.0 <= now().as_millisecond())
}

/// Builds the flag of `dibs campaign create` for a setting. Adds its default to the help text, and its
/// dependencies on other flags.
fn create_option(setting: Setting) -> Arg {
    let arg = option(setting);
    let info = setting.info();
    let with_default = |arg: Arg, default: &str| arg.help(format!("{} [default: {default}]", info.help));

    match (setting, &info.default) {
        (Setting::Title, _) => with_default(arg, "the ID"),
        (Setting::OpensAt, _) => with_default(arg, "now"),
        (Setting::PacePerMinute, _) => with_default(arg, "unlimited"),
        (Setting::RemindDays, _) => with_default(arg, "3"),
        (Setting::PerUserLimit, _) => with_default(arg, "one claim"),
        // The help text of these settings already names their default.
        (Setting::Stock | Setting::ValidFrom, _) => arg,
        (Setting::CodePattern, _) => arg.conflicts_with(Setting::ImportedCodes.name()),
        _ if setting.is_of_intake() && setting != Setting::IntakeTopic => {
            arg.requires(Setting::IntakeTopic.name())
        }
        (_, default) => match default.value() {
            Some(Value::Number(number)) => with_default(arg, &number.to_string()),
            Some(_) if info.kind == Kind::End => with_default(arg, "never"),
            _ => arg,
        },
    }
}

/// The request field for a setting. `None` if the option was not given.
fn field(matches: &ArgMatches, setting: Setting) -> Option<Json> {
    let name = setting.name();
    let text = || matches.get_one::<String>(name);
    Some(match setting.info().kind {
        Kind::Flag => {
            json!((matches.value_source(name)? == ValueSource::CommandLine).then(|| matches.get_flag(name))?)
        }
        Kind::U32(..) => json!(matches.get_one::<u32>(name)?),
        Kind::U64(..) => json!(matches.get_one::<u64>(name)?),
        Kind::End if text()? == "never" => Json::Null,
        // The default of `create`. With the present time, a retry would describe another campaign.
        Kind::Time | Kind::End | Kind::Text(_) | Kind::OneOf(_) => json!(text()?),
        Kind::Rate(_) | Kind::Budget(_) | Kind::Object | Kind::Json => matches.get_one::<Json>(name)?.clone(),
        // `--label ""` removes all.
        Kind::Labels => {
            matches.get_many::<String>(name)?.filter(|label| !label.is_empty()).cloned().collect()
        }
    })
}
