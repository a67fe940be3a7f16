//! The commands for personal links.

use clap::Subcommand;
use dibs_api::links::{IdKind, Link, Links, MakeLinks, WithdrawLinks};

use super::question_about;
use crate::cli::{
    api_client::{ApiClient, encode_segment},
    confirm::Confirm,
    output::print_body,
};

/// A part of `dibs campaign …`.
#[derive(Subcommand)]
pub(crate) enum LinkCommand {
    /// Print a personal link for each user. With it, the user takes part without a login
    Link {
        /// ID of the campaign
        id: String,
        /// IDs of the users
        #[arg(required = true)]
        users: Vec<String>,
        /// Type of the user IDs. The first links of a campaign set it permanently. Required if the IDs are
        /// ambiguous
        #[arg(long, value_name = "KIND", value_parser = ["phone", "email", "member"])]
        id_kind: Option<String>,
    },
    /// Revoke personal links. Coupons stay valid, and you can create new links
    WithdrawLinks {
        /// ID of the campaign
        id: String,
        /// IDs of the users
        #[arg(required_unless_present = "all")]
        users: Vec<String>,
        /// Withdraw all links of the campaign
        #[arg(long, conflicts_with = "users")]
        all: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
}

pub(super) fn run(command: &LinkCommand, api: &ApiClient) -> anyhow::Result<()> {
    match command {
        LinkCommand::Link { id, users, id_kind } => {
            let request = MakeLinks {
                link_users: users.clone(),
                id_kind: id_kind.as_deref().and_then(IdKind::parse),
                for_test: false,
            };
            make(api, id, &request)
        }
        LinkCommand::WithdrawLinks { id, users, all, confirm } => withdraw(api, id, users, *all, confirm),
    }
}

fn withdraw(api: &ApiClient, id: &str, users: &[String], all: bool, confirm: &Confirm) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/links/withdraw", encode_segment(id));
    let send = |api: &ApiClient| api.post(&path, None, &WithdrawLinks { link_users: users.to_vec(), all });
    let question = || question_about(api, id, "Withdraw all links of", "Everybody then needs a new one.");
    let response = if all { confirm.ask_and_send(api, question, send)? } else { send(api)? }.into_body()?;

    let whose = if all { "all users".into() } else { users.join(", ") };
    print_body(api, &response, |_| format!("{id}: earlier links of {whose} no longer work\n"))
}

fn make(api: &ApiClient, id: &str, request: &MakeLinks) -> anyhow::Result<()> {
    let path = format!("/v1/campaigns/{}/links", encode_segment(id));
    let answer = api.post(&path, None, request)?.read::<Links>()?;
    if answer.links.iter().any(|link| link.url.is_none()) {
        eprintln!(
            "warning: the links have the address of --url. If customers have another one, start the server with --public-url"
        );
    }
    let own = |token: &str| format!("{}/e/{}#token={token}", api.root(), encode_segment(id));
    let line = |link: &Link| link.url.clone().unwrap_or_else(|| own(&link.token)) + "\n";
    print_body(api, &answer.json, |_| answer.links.iter().map(line).collect())
}
