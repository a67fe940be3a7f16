//! Decides who may call a route, from the head of the request, before its body is read.

use std::{borrow::Cow, time::Duration};

use axum::{
    RequestExt,
    extract::{FromRequestParts, RawPathParams, Request},
};
use dibs_api::campaigns::Users;
use dibs_console::cookie;
use dibs_flow::Spelling;
use dibs_keys::{Role, TokenHash};
use dibs_presses::{PressAnswer, now_us};
use hyper::{HeaderMap, header, http::request::Parts};

use super::{
    link::{self, Link},
    session::api_key,
    user::{UserSource, bearer, user_in_header},
    wall_pass::has_wall_pass,
};
use crate::{App, wire::problem::Problem};

/// How long a request waits while the log is replayed. Most starts are faster.
const REPLAY_WAIT: Duration = Duration::from_secs(3);

/// Who may call a route.
#[derive(Clone, Copy, Debug)]
pub enum Access {
    /// Everybody. The response does not depend on the log, so it is given during a replay too.
    Always,
    /// Everybody.
    Anyone,
    /// The user that the request is about, and API keys with one of these roles for any user.
    User(&'static [Role]),
    /// Like `User`, but only for a user that a header or a JWT names. API keys are ignored.
    Customer(&'static [Role]),
    /// API keys with one of these roles. Everybody while no key is configured.
    Key(&'static [Role]),
    /// Like `Key`, but a node that is behind the log responds too, with the keys that it has. Only for
    /// diagnosing that node.
    LocalKey(&'static [Role]),
}

impl Access {
    /// Whether the response needs a state that is up to date.
    pub fn needs_log(self) -> bool {
        !matches!(self, Access::Always | Access::LocalKey(_))
    }
}

/// Roles that read data of any user.
pub const READ_USER: &[Role] =
    &[Role::Viewer, Role::Service, Role::Backend, Role::Support, Role::Operator, Role::Admin];
/// Roles that claim, confirm and cancel for any user.
pub const ACT_FOR_USER: &[Role] = &[Role::Service, Role::Backend, Role::Admin];
/// Roles that look up coupons.
pub const READ: &[Role] = &Role::ALL;
/// Roles that redeem coupons.
pub const REDEEM: &[Role] = &[Role::Till, Role::Backend, Role::Admin];
/// Roles that may cancel a coupon by its code.
pub const CANCEL: &[Role] = &[Role::Service, Role::Backend, Role::Support, Role::Operator, Role::Admin];
/// Roles that grant and replace single coupons.
pub const GRANT: &[Role] = &[Role::Support, Role::Operator, Role::Admin];
/// Roles that manage campaigns.
pub const OPERATE: &[Role] = &[Role::Operator, Role::Admin];
/// Roles that manage API keys.
pub const ADMINISTER: &[Role] = &[Role::Admin];

/// The sender of an admitted request.
#[derive(Clone, Debug, Default)]
pub struct Caller {
    /// Name of the API key; empty without one. The log records it.
    pub key: Box<str>,
    /// Role of the API key. `None` without a key. While no key is configured, everybody is an admin.
    role: Option<Role>,
    /// User that a header, a JWT or a personal link names.
    user: Option<String>,
    /// The campaign of a personal link.
    only_campaign: Option<String>,
}

impl Caller {
    /// The user that the request is about. A user from a header or a JWT overrides the one that the path
    /// names.
    pub fn user(&self, named: String) -> String {
        self.user.clone().unwrap_or(named)
    }

    /// The id that [`Caller::user`] has in a campaign.
    pub(crate) fn user_in(&self, app: &App, campaign: &str, named: &str) -> Result<String, Problem> {
        self.check_campaign(campaign)?;
        match &self.user {
            Some(user) => app.proven_user(campaign, user).map(str::to_owned),
            None => app.named_user(campaign, named).map(Cow::into_owned),
        }
    }

    /// Whether the caller may see what the user has in this campaign. A personal link opens only its own.
    pub fn may_enter(&self, campaign: &str) -> bool {
        self.only_campaign.as_deref().is_none_or(|own| own == campaign)
    }

    pub(crate) fn check_campaign(&self, campaign: &str) -> Result<(), Problem> {
        if self.may_enter(campaign) {
            Ok(())
        } else {
            Err(Problem::unauthorized("this link is for another event"))
        }
    }

    /// Whether a JWT names the user, if this server takes JWTs.
    pub(crate) fn has_login(&self) -> bool {
        self.user.is_some() && self.only_campaign.is_none()
    }

    /// How [`Caller::user`] is looked up in several campaigns.
    pub fn spelling<'u>(&self, user: &'u str) -> Spelling<'u> {
        if self.user.is_some() { Spelling::exact(user) } else { Spelling::new(user) }
    }

    /// Role of the API key. `None` without a key.
    pub fn role(&self) -> Option<Role> {
        self.role
    }

    /// Whether the caller may read the data of any user.
    pub fn reads_users(&self) -> bool {
        self.role.is_some_and(|role| READ_USER.contains(&role))
    }

    /// Whether the caller is the shop itself, and does not pass the response on to one customer.
    pub fn is_shop(&self) -> bool {
        self.reads_users() && self.user.is_none()
    }

    /// The user that a header or a JWT names.
    pub(crate) fn proven_user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// Whether a customer has sent the request with their own login, and without an API key.
    pub(crate) fn is_customer(&self) -> bool {
        self.user.is_some() && self.key.is_empty()
    }

    /// Whether the caller may say what is true of a user.
    pub(crate) fn may_state_facts(&self) -> bool {
        self.role.is_some_and(|role| ACT_FOR_USER.contains(&role))
    }

    /// Rejects callers that may act only for themselves.
    pub(crate) fn must_act_for_users(&self) -> Result<(), Problem> {
        match self.role {
            Some(role) if ACT_FOR_USER.contains(&role) => Ok(()),
            Some(role) => Err(wrong_role(&self.key, role, ACT_FOR_USER)),
            None => Err(Problem::key_required().detail(format!("this needs {}", roles(ACT_FOR_USER)))),
        }
    }
}

impl App {
    /// Like [`App::admit`], for a route of a campaign. Records a customer whose token was valid once, so that
    /// support can tell why.
    pub(crate) async fn admit_to(
        &self,
        campaign: &str,
        access: Access,
        headers: &HeaderMap,
    ) -> Result<Caller, Problem> {
        self.admit(access, headers).await.inspect_err(|problem| {
            if let (Some((why, user)), Some(presses)) = (problem.refused_user.as_deref(), &self.presses)
                && self.flow.partition(campaign).state().campaign(campaign).is_some()
            {
                let answer = PressAnswer { verdict: why.name(), ..PressAnswer::default() };
                presses.recorder.record(campaign, (user, None), now_us(), answer);
            }
        })
    }

    /// Identifies the caller of a request, and checks that the route's `access` rule lets it in. Returns the
    /// caller, or the reason for the rejection.
    pub async fn admit(&self, access: Access, headers: &HeaderMap) -> Result<Caller, Problem> {
        if matches!(access, Access::Always) {
            return Ok(Caller::default());
        }

        if access.needs_log() && !self.flow.is_replayed() {
            Box::pin(self.wait_for_replay()).await?;
        }

        if self.flow.is_in_cluster()
            && !matches!(access, Access::Customer(_))
            && self.sends_created_key(headers)
            && self.key_holder(headers).is_none()
        {
            // The request has an API key that this node does not know. Another node may have created it a
            // moment ago.
            Box::pin(self.flow.refresh_settings()).await?;
        }

        match access {
            Access::Always | Access::Anyone => Ok(Caller::default()),
            // While no key is configured, everybody is an admin.
            Access::Key(_) | Access::LocalKey(_) if !self.has_keys() => {
                Ok(Caller { role: Some(Role::Admin), ..Caller::default() })
            }
            Access::Key(permitted) | Access::LocalKey(permitted) => {
                let caller = self.key_holder(headers).ok_or_else(Problem::key_required)?;
                caller.must_be(permitted)
            }
            // A personal link names its user, and opens only its own campaign.
            Access::User(_) | Access::Customer(_)
                if let Some(token) = link::in_request(headers)
                    && !self.is_backend_only() =>
            {
                let Link { campaign, user } = self.verify_link(token).await?;
                Ok(Caller { user: Some(user), only_campaign: Some(campaign), ..Caller::default() })
            }
            Access::User(permitted) => {
                // A backend or staff member acts for a user. Outside the console, staff who have only its
                // cookie count as customers.
                if let Some(key_holder) = self.key_holder(headers)
                    && !self.is_staff_as_customer(headers)
                {
                    return Ok(Caller {
                        user: self.user_beside_key(headers)?,
                        ..key_holder.must_be(permitted)?
                    });
                }

                // A revoked or expired key must not pass as a caller without one, or be read as a JWT.
                let has_keys = self.has_keys();
                if has_keys && self.sends_created_key(headers) && !self.is_staff_as_customer(headers) {
                    return Err(Problem::unauthorized("the API key is unknown, revoked or expired"));
                }

                let user = self.user_without_key(headers).await?;
                // While no key is configured, everybody but a customer is an admin.
                let role = if has_keys || user.is_some() { None } else { Some(Role::Admin) };
                Ok(Caller { role, user, ..Caller::default() })
            }
            Access::Customer(_) => match self.user_without_key(headers).await? {
                None => Err(Problem::unauthorized("here, only a header or a JWT can name the user")),
                user => Ok(Caller { user, ..Caller::default() }),
            },
        }
    }

    /// Waits a moment for the replay of the log, so that a request during a fast start succeeds.
    async fn wait_for_replay(&self) -> Result<(), Problem> {
        tokio::time::timeout(REPLAY_WAIT, self.flow.replayed()).await.map_err(|_| Problem::not_ready())?;

        if !self.flow.is_replayed() {
            return Err(Problem::not_ready().detail("the shared log does not respond: ask another node"));
        }
        Ok(())
    }

    /// The user that a header or a JWT names in a request without an API key.
    async fn user_without_key(&self, headers: &HeaderMap) -> Result<Option<String>, Problem> {
        match self.users.user(headers).await? {
            // Anybody can name any user in a body or a path.
            None if self.has_keys() => Err(Problem::unauthorized(
                "the API key is missing, unknown, revoked or expired. Send one as Authorization: Bearer KEY. To let \
                 customers call Dibs themselves, start it with a login setting such as --jwt-key",
            )),
            user => Ok(user),
        }
    }

    /// Whether only the console's cookie has a key, on a server whose pages name their users. Staff press
    /// like everybody else.
    fn is_staff_as_customer(&self, headers: &HeaderMap) -> bool {
        bearer(headers).is_none() && self.page_users() != Users::Body
    }

    /// Whether the sender of a request that everybody may send could also read the data of customers.
    pub async fn is_staff(&self, headers: &HeaderMap) -> bool {
        self.admit(Access::Key(READ_USER), headers).await.is_ok()
    }

    /// The user that a reverse proxy's header names in a request with an API key.
    fn user_beside_key(&self, headers: &HeaderMap) -> Result<Option<String>, Problem> {
        match &self.users {
            UserSource::Header(name) if headers.contains_key(name) => user_in_header(name, headers).map(Some),
            _ => Ok(None),
        }
    }

    /// Whether a request has a token in the form of `dibs key create`, valid or not.
    fn sends_created_key(&self, headers: &HeaderMap) -> bool {
        api_key(&self.secret, headers).is_some_and(|key| key.starts_with("dibs_"))
    }

    /// Whether any API key exists.
    pub fn has_keys(&self) -> bool {
        self.admin_key().is_some() || self.flow.settings().has_keys()
    }

    /// The caller, if the request has a valid API key.
    fn key_holder(&self, headers: &HeaderMap) -> Option<Caller> {
        let hash = TokenHash::of(&api_key(&self.secret, headers)?);
        if self.admin_key() == Some(hash) {
            return Some(Caller { key: ADMIN_KEY.into(), role: Some(Role::Admin), ..Caller::default() });
        }
        let key = self.flow.settings().key_of(hash)?;
        Some(Caller { key: key.name.as_str().into(), role: Some(key.role), ..Caller::default() })
    }
}

/// Whether staff ask about a user: a page of the console says so, or its cookie comes with a path that names
/// somebody. The event page asks only for `me`. This grants nothing, because the key's role still decides.
async fn is_from_staff(request: &mut Request) -> bool {
    let headers = request.headers();
    if headers.contains_key("dibs-console") {
        return true;
    }
    let has_only_session = bearer(headers).is_none() && cookie::session(headers).is_some();
    let names_user = |path: RawPathParams| path.iter().any(|(name, value)| name == "user" && value != "me");
    has_only_session && request.extract_parts().await.is_ok_and(names_user)
}

/// The console must learn that its session has ended, and not get what the public sees of a campaign. A wall
/// has no session.
fn is_console_reading_campaigns(request: &Request) -> bool {
    let headers = request.headers();
    headers.contains_key("dibs-console")
        && !headers.contains_key(header::AUTHORIZATION)
        && request.uri().path().starts_with("/v1/campaigns")
}

/// Name of the key that `--admin-key` configures.
pub const ADMIN_KEY: &str = "admin";

impl Caller {
    fn must_be(self, permitted: &[Role]) -> Result<Caller, Problem> {
        match self.role {
            Some(role) if !permitted.contains(&role) => Err(wrong_role(&self.key, role, permitted)),
            _ => Ok(self),
        }
    }
}

fn wrong_role(key: &str, role: Role, permitted: &[Role]) -> Problem {
    Problem::forbidden(format!(
        "the key {key:?} has the role {}; this needs {}",
        role.name(),
        roles(permitted)
    ))
}

fn roles(permitted: &[Role]) -> String {
    let names: Vec<&str> = permitted.iter().map(|role| role.name()).collect();
    format!("the role {}", names.join(" or "))
}

/// The campaign that a path names. `None` if it names none, or is percent-encoded.
fn campaign_of(path: &str) -> Option<&str> {
    let id = path.strip_prefix("/v1/campaigns/")?.split('/').next()?;
    (!id.is_empty() && !id.contains('%')).then_some(id)
}

/// Answers a customer's request about a draft as if the campaign did not exist.
pub async fn hide_draft(
    app: &App,
    access: Access,
    route: &str,
    request: &mut Request,
) -> Result<(), Problem> {
    if matches!(access, Access::Key(_)) || has_pass(app, request) || !route.starts_with("/v1/campaigns/{id}")
    {
        return Ok(());
    }

    // The handler rejects a path that cannot be read.
    let Ok(variables) = request.extract_parts::<RawPathParams>().await else { return Ok(()) };
    let Some((_, id)) = variables.iter().next() else { return Ok(()) };
    if !app.is_draft(id) {
        return Ok(());
    }

    // Staff may see a draft, but not in the responses that caches share with everybody.
    let is_response_private =
        !matches!(access, Access::Customer(_)) && !route.ends_with("/status") && !route.ends_with("/choices");
    if is_response_private && app.is_staff(request.headers()).await {
        Ok(())
    } else {
        Err(Problem::unknown_campaign(id))
    }
}

fn has_pass(app: &App, request: &Request) -> bool {
    has_wall_pass(&app.secret, request)
}

/// Admits or rejects a request to a route. The request is borrowed mutably, because its body cannot be shared
/// between threads.
pub async fn authorize(app: &App, access: Access, request: &mut Request) -> Result<Caller, Problem> {
    let access = match access {
        _ if has_pass(app, request) => Access::Anyone,
        Access::User(roles) if is_from_staff(request).await => Access::Key(roles),
        Access::Anyone if is_console_reading_campaigns(request) => Access::Key(READ),
        _ => access,
    };
    let campaign = campaign_of(request.uri().path()).unwrap_or_default();
    let caller = app.admit_to(campaign, access, request.headers()).await?;
    if access.needs_log() {
        // Another node may have answered a command that this one has not decided yet.
        app.flow.catch_up(campaign_of(request.uri().path())).await?;
    }
    Ok(caller)
}

impl<S: Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Ok(parts.extensions.get::<Caller>().cloned().expect("every route is authorised"))
    }
}
