//! Settings that say who the user of a request is.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use anyhow::{Context, bail, ensure};
use dibs_http::{JwtConfig, KeySource, KeyUrl, Port, UserSource, Verifier};
use dibs_log::folder::JWT_KEYS_FILE;
use ipnet::IpNet;

use super::settings::ServerSettings;

const NO_USER_CLAIM: &str = "set jwt_user_claim (--jwt-user-claim, DIBS_JWT_USER_CLAIM) to the claim of your JWTs that \
    holds the member's id, such as sub or memberId. To check it, decode the middle part of two members' tokens: the claim \
    must differ between them, and stay the same at each login. If all have the same value, such as AccessToken in sub, \
    all customers share one coupon. Earlier releases read sub, so jwt_user_claim = \"sub\" keeps the stored user ids";

/// Works out from the flags what identifies the user of a request, and rejects flags that contradict each
/// other.
pub(super) fn source(settings: &ServerSettings, listen: &[(Port, SocketAddr)]) -> anyhow::Result<UserSource> {
    let jwt_key = key_source(settings)?;
    let has_login = settings.user_header.is_some() || jwt_key.is_some();
    ensure!(
        !settings.backend_only,
        "backend_only (--backend-only, DIBS_BACKEND_ONLY) is no longer a setting. Remove it: your campaigns stay closed to \
         customers, unless you give one customers_claim"
    );
    let has_other_source = settings.demo_users || has_login;
    ensure!(
        !(settings.links_only && has_other_source),
        "--links-only excludes --user-header, JWTs and --demo-users. Beside a login, personal links work without it"
    );
    if settings.demo_users {
        return demo_users(listen, has_login);
    }

    let issuer = settings.jwt_issuer.clone();
    let audience = settings.jwt_audience.clone();
    let user_claim = settings.jwt_user_claim.clone();
    let required = settings
        .jwt_require
        .iter()
        .flat_map(|text| text.split(','))
        .map(required_claim)
        .collect::<anyhow::Result<Vec<_>>>()?;
    let shares_users = match settings.jwt_issuer_users.as_deref() {
        None => None,
        Some(mode @ ("shared" | "separate")) => Some(mode == "shared"),
        Some(other) => bail!("--jwt-issuer-users is {other:?}. It must be separate or shared"),
    };

    match (&settings.user_header, jwt_key) {
        (Some(_), Some(_)) => bail!(
            "--user-header and JWTs (--jwt-key, --jwt-hmac-secret-file, --jwt-issuer) exclude each other: only one of them \
             can identify the user"
        ),
        (None, Some(key)) => {
            // Only OpenID defines `sub` as the user. Many other logins write the kind of the token there.
            let is_openid = matches!(&key, KeySource::Url(url) if url.is_issuer);
            let knows_user_claim = is_openid || user_claim.is_some();

            let config = JwtConfig {
                key,
                issuer,
                audience,
                user_claim,
                required,
                shares_users: shares_users == Some(true),
            };
            let verifier = Verifier::open(config)?;
            ensure!(knows_user_claim, NO_USER_CLAIM);
            Ok(UserSource::Jwt(Arc::new(verifier)))
        }
        (_, None) if issuer.is_some() || audience.is_some() || user_claim.is_some() => bail!(
            "--jwt-issuer, --jwt-audience and --jwt-user-claim need --jwt-key or --jwt-hmac-secret-file, or an issuer that is \
             the URL of an OpenID provider"
        ),
        (_, None) if !required.is_empty() || shares_users.is_some() => {
            bail!(
                "--jwt-require and --jwt-issuer-users need --jwt-key, --jwt-hmac-secret-file or --jwt-issuer"
            )
        }
        (Some(name), None) => Ok(UserSource::Header(
            name.parse().with_context(|| format!("--user-header {name:?} is not a valid header name"))?,
        )),
        (None, None) if settings.links_only => Ok(UserSource::Link),
        (None, None) => Ok(UserSource::Body),
    }
}

/// Returns the addresses from which `--user-header` is believed, apart from loopback.
pub(super) fn trusted_proxies(settings: &ServerSettings) -> anyhow::Result<Vec<IpNet>> {
    let texts = settings.trusted_proxies.iter().flat_map(|text| text.split(',')).map(str::trim);
    let proxies = texts.map(parse_network).collect::<anyhow::Result<Vec<_>>>()?;
    ensure!(proxies.is_empty() || settings.user_header.is_some(), "--trusted-proxies needs --user-header");
    Ok(proxies)
}

fn parse_network(text: &str) -> anyhow::Result<IpNet> {
    if let Ok(address) = text.parse::<IpAddr>() {
        return Ok(address.to_canonical().into());
    }
    text.parse().ok().with_context(|| {
        format!(
            "--trusted-proxies {text:?} is not an IP address or a network, such as 10.0.1.5 or 10.0.0.0/16"
        )
    })
}

/// Returns the settings that are valid, but keep some callers out or let all in.
pub(super) fn warnings(settings: &ServerSettings, listen: &[(Port, SocketAddr)]) -> Vec<String> {
    let mut warnings = Vec::new();
    if settings.admin_key.is_none() {
        warnings.push("no admin key: fine for trying Dibs. Before a real event, see docs/production.md");
    }

    let is_local = listen.iter().all(|(_, address)| address.ip().is_loopback());
    if settings.user_header.is_some() && settings.trusted_proxies.is_empty() && !is_local {
        warnings.push(
            "only this machine can send --user-header. If your reverse proxy runs elsewhere, set --trusted-proxies",
        );
    }

    warnings.into_iter().map(str::to_owned).collect()
}

fn required_claim(text: &str) -> anyhow::Result<(String, String)> {
    match text.split_once('=').map(|(name, value)| (name.trim(), value.trim())) {
        Some((name, value)) if !name.is_empty() && !value.is_empty() => Ok((name.into(), value.into())),
        _ => bail!("--jwt-require {text:?} is not CLAIM=VALUE, such as type=access"),
    }
}

/// Lets a cookie identify the user. Everybody can change it, so only this machine may send requests.
fn demo_users(listen: &[(Port, SocketAddr)], has_real_users: bool) -> anyhow::Result<UserSource> {
    if let Some((_, open)) = listen.iter().find(|(_, address)| !address.ip().is_loopback()) {
        bail!(
            "--demo-users is for local testing: anyone who can reach {open} could take all coupons. Listen on 127.0.0.1, or identify \
             your users with --user-header or --jwt-key"
        );
    }
    ensure!(
        !has_real_users,
        "--demo-users excludes --user-header, --jwt-key, --jwt-issuer and --jwt-hmac-secret-file: only one of them can identify \
         the user"
    );
    Ok(UserSource::Demo)
}

/// Returns where the keys of JWTs are. `None` if users have no JWTs.
fn key_source(settings: &ServerSettings) -> anyhow::Result<Option<KeySource>> {
    let is_base64 = settings.jwt_hmac_secret_base64;
    ensure!(
        !is_base64 || settings.jwt_hmac_secret_file.is_some(),
        "--jwt-hmac-secret-base64 needs --jwt-hmac-secret-file"
    );
    let published = |url: &str, is_issuer| {
        let copy = settings.data.as_ref().expect("has a default").join(JWT_KEYS_FILE);
        KeySource::Url(KeyUrl { url: url.to_owned(), is_issuer, copy })
    };
    Ok(match (&settings.jwt_key, &settings.jwt_hmac_secret_file) {
        (Some(_), Some(_)) => bail!("--jwt-key and --jwt-hmac-secret-file exclude each other"),
        (Some(key), None) => Some(match key.to_str().filter(|text| is_url(text)) {
            Some(url) => published(url, false),
            None => KeySource::Public(key.clone()),
        }),
        (None, Some(path)) if is_base64 => Some(KeySource::Base64Secret(path.clone())),
        (None, Some(path)) => Some(KeySource::HmacSecret(path.clone())),
        (None, None) => {
            settings.jwt_issuer.as_deref().filter(|text| is_url(text)).map(|urls| published(urls, true))
        }
    })
}

fn is_url(text: &str) -> bool {
    text.starts_with("https://") || text.starts_with("http://")
}
