//! Kafka's command line tools without a JVM: `dibs topic`, `produce`, `consume`, `group` and `perf`.
//!
//! They work with any Kafka cluster, and their flags have the same names as in Kafka's own tools.

mod connection;
pub(crate) mod consume;
pub(crate) mod dead_letter;
mod error;
mod format;
pub(crate) mod group;
mod lines;
mod member;
mod output;
pub(crate) mod perf;
mod print;
pub(crate) mod produce;
mod reset;
mod select;
mod time;
pub(crate) mod topic;

pub(crate) use connection::ConnectionArgs;

/// Turns an action flag of Kafka's tools into a subcommand: `topic --create --topic x` becomes
/// `topic create --topic x`.
pub(crate) fn rewrite_action_flags(mut args: Vec<String>) -> Vec<String> {
    let actions: &[&str] = match args.get(1).map(String::as_str) {
        Some("topic") => &["create", "list", "describe", "alter", "delete"],
        Some("group") => &["list", "describe", "reset-offsets", "delete-offsets", "delete"],
        _ => return args,
    };
    if args.get(2).is_some_and(|second| actions.contains(&second.as_str())) {
        return args;
    }
    let is_action_flag = |arg: &String| arg.strip_prefix("--").is_some_and(|name| actions.contains(&name));
    if let Some(position) = args.iter().position(is_action_flag) {
        let action = args.remove(position).trim_start_matches("--").to_owned();
        args.insert(2, action);
    }
    args
}

#[cfg(test)]
mod tests {
    use super::rewrite_action_flags;

    #[test]
    fn action_flags_of_kafkas_tools_become_subcommands() {
        let rewrite =
            |line: &str| rewrite_action_flags(line.split(' ').map(str::to_owned).collect()).join(" ");
        assert_eq!(rewrite("dibs topic --create --topic x"), "dibs topic create --topic x");
        assert_eq!(rewrite("dibs topic --topic x --delete"), "dibs topic delete --topic x");
        assert_eq!(rewrite("dibs group --group g --reset-offsets"), "dibs group reset-offsets --group g");
        for unchanged in ["dibs topic create --list", "dibs serve --list", "dibs topic", "dibs topic --help"]
        {
            assert_eq!(rewrite(unchanged), unchanged);
        }
    }
}
