//! The layout of `-h` and `--help`.
//!
//! Descriptions are the doc comments of the arguments. `help.toml` adds command groups, the flags of `-h`,
//! and examples.

use std::{collections::BTreeMap, ffi::OsString};

use clap::{Arg, Command, error::ErrorKind};
use serde::Deserialize;

/// Help wraps at the width of the terminal, and at this column at the latest.
pub(super) const MAX_WIDTH: usize = 110;
/// Maximum length of a description in `-h`, so that its line fits in about 100 columns.
const SUMMARY_WIDTH: usize = 68;
/// Display order of inherited flags, which follow a command's own.
const INHERITED_ORDER: usize = 900;

/// An entry of `help.toml`, which documents the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Page {
    groups: Vec<(String, String)>,
    common: Option<String>,
    examples: String,
}

/// If `error` is clap's plain help, returns the complete help instead. Other runs never parse `help.toml`.
pub(super) fn complete(error: clap::Error, command: Command, args: &[OsString]) -> clap::Error {
    let is_short = match error.kind() {
        ErrorKind::DisplayHelp => args.iter().any(|arg| arg == "-h"),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => true,
        _ => return error,
    };
    let pages = toml::from_str(include_str!("help.toml")).expect("help.toml is valid");
    lay_out(command, "dibs", &pages, is_short).try_get_matches_from(args).err().unwrap_or(error)
}

/// Gives a command and its subcommands their help pages. `path` is its name with those of its parents.
/// `is_short` selects the layout of `-h` instead of `--help`.
fn lay_out(mut command: Command, path: &str, pages: &BTreeMap<String, Page>, is_short: bool) -> Command {
    let Some(page) = pages.get(path) else { return command };
    command = command.mut_subcommands(|child| {
        let path = format!("{path} {}", child.get_name());
        lay_out(child, &path, pages, is_short)
    });

    // Lists show the first sentence, and the command's own `--help` shows all.
    let about = command.get_about().map(ToString::to_string).unwrap_or_default();
    if command.get_long_about().is_none() {
        command = command.long_about(&about);
    }
    command = command.about(first_sentence(&about).to_owned());

    // Global flags are listed after the command's own. The logging flags of `dibs` itself come last of all.
    let inherited_order = INHERITED_ORDER + usize::from(path == "dibs");
    command =
        command.mut_args(|arg| if arg.is_global_set() { arg.display_order(inherited_order) } else { arg });

    if !page.groups.is_empty() {
        let groups = format_groups(&command, &page.groups);
        command = command.help_template(format!(
            "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{groups}Options:\n{{options}}{{after-help}}"
        ));
    }

    if is_short {
        return keep_common(command, page)
            .after_help(format!("Run `{path} --help` for all options and examples."));
    }
    let examples: String =
        page.examples.lines().map(|line| format!("\n  {line}").trim_end_matches(' ').to_owned()).collect();
    command.after_long_help(format!("Examples:{examples}"))
}

/// Lists the subcommands under their headings. Each group has a title and its command names, separated by
/// spaces.
fn format_groups(command: &Command, groups: &[(String, String)]) -> String {
    let grouped = Vec::from_iter(groups.iter().flat_map(|(_, names)| names.split(' ')));
    let mut visible = command.get_subcommands().filter(|child| !child.is_hide_set());
    assert!(
        visible.all(|child| grouped.contains(&child.get_name())),
        "a command is in no group of help.toml"
    );

    let width = grouped.iter().map(|name| name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (title, names) in groups {
        if names.is_empty() {
            text += &format!("{title}\n\n");
            continue;
        }
        let entries = names.split(' ').map(|name| {
            let about = command
                .find_subcommand(name)
                .and_then(Command::get_about)
                .expect("help.toml lists existing commands");
            // The padding aligns all groups.
            Command::new(format!("{name:width$}")).about(about.clone())
        });

        // clap wraps a list of commands, but not the text of a template. So each group is rendered as the
        // help of a dummy command.
        let list = Command::new("group")
            .subcommands(entries)
            .disable_help_subcommand(true)
            .max_term_width(MAX_WIDTH)
            .help_template("{subcommands}")
            .render_help();
        text += &format!("{title} commands:\n{list}\n");
    }
    text
}

/// Hides the flags that are not common, and shortens the others to one line.
fn keep_common(command: Command, page: &Page) -> Command {
    let common = || page.common.iter().flat_map(|names| names.split_whitespace());
    for name in common() {
        assert!(
            command.get_arguments().any(|arg| arg.get_long() == Some(name)),
            "help.toml: no flag --{name}"
        );
    }
    command.mut_args(|arg| {
        let is_common =
            page.common.is_none() || arg.get_long().is_none_or(|long| common().any(|name| name == long));
        let summary = summarize(&arg);
        let takes_value =
            arg.get_action().takes_values() || arg.get_num_args().is_some_and(|range| range.takes_values());
        arg.help(summary)
            .help_heading(None)
            .hide_short_help(!is_common)
            .hide_env(true)
            .hide_default_value(takes_value)
            .hide_possible_values(takes_value)
    })
}

/// Returns the first sentence of a description, or its first clause if that is too long. Adds the default if
/// it fits.
fn summarize(arg: &Arg) -> String {
    let help = arg.get_help().map(ToString::to_string).unwrap_or_default();
    let (text, notes) = help.split_once(" [").unwrap_or((&help, ""));
    let mut summary = first_sentence(text);
    if summary.len() > SUMMARY_WIDTH {
        summary = summary.split([',', ':']).next().unwrap_or(summary);
    }
    let described = notes.strip_prefix("default: ").and_then(|rest| rest.split(']').next());
    let default = described.or_else(|| arg.get_default_values().first()?.to_str());
    let with_default = default.map(|default| format!("{summary} [default: {default}]"));
    with_default.filter(|line| line.len() <= SUMMARY_WIDTH).unwrap_or_else(|| summary.to_owned())
}

fn first_sentence(text: &str) -> &str {
    text.split_once(". ").map_or(text, |(first, _)| first)
}
