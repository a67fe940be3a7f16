//! Rejects a start or a reload that lacks a protection of an earlier one, such as TLS or the admin key.
//!
//! The data directory and the log remember one protection in each line: its name, and perhaps a value that is
//! no secret. Backups have them too.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
};

use anyhow::ensure;
use dibs_broker::BrokerConfig;
use dibs_flow::Flow;
use dibs_http::CUSTOMERS_COULD_CLAIM;
use dibs_log::{Store, folder::PROTECTIONS_FILE};

use crate::config::{Config, ServerSettings, is_webhook};

/// The values of `ledger_tls`, from the weakest.
const TLS_MODES: [&str; 3] = ["require", "verify-ca", "verify-full"];

/// The settings that are in effect.
pub(crate) struct Setup<'a> {
    pub(crate) settings: &'a ServerSettings,
    pub(crate) kafka: KafkaAccess,
}

/// How Kafka clients reach the built-in broker.
#[derive(Clone, Copy)]
pub(crate) struct KafkaAccess {
    has_listener: bool,
    has_authorizer: bool,
    /// Whether a listener beyond loopback has TLS, and whether one lacks it.
    has_remote_tls: bool,
    has_remote_plaintext: bool,
}

impl KafkaAccess {
    pub(crate) fn new(broker: &BrokerConfig, settings: &BTreeMap<String, String>) -> KafkaAccess {
        let has_remote = |tls| broker.listeners.iter().any(|l| !l.is_loopback() && l.protocol.tls == tls);
        KafkaAccess {
            has_listener: !broker.listeners.is_empty(),
            has_authorizer: settings.get("authorizer.class.name").is_some_and(|class| !class.is_empty()),
            has_remote_tls: has_remote(true),
            has_remote_plaintext: has_remote(false),
        }
    }
}

struct Protection {
    /// Begins its lines in the file. It is a format.
    name: &'static str,
    /// What its loss means.
    effect: &'static str,
    /// One value for each line. Empty if the setup lacks the protection.
    read: fn(&Setup<'_>) -> Vec<String>,
    /// Whether a setup that lacks an earlier value protects as well in another way.
    is_replaced: fn(&str, &Setup<'_>) -> bool,
}

const PROTECTIONS: [Protection; 17] = [
    Protection {
        name: "tls",
        effect: "without --tls-cert, keys, tokens and codes travel unencrypted",
        read: |setup| line_if(setup.settings.tls_cert.is_some()),
        is_replaced: never,
    },
    Protection {
        name: "public_tls",
        effect: "without --public-tls-cert, the tokens and codes of customers travel unencrypted",
        read: |setup| line_if(setup.settings.public_tls_cert.is_some()),
        is_replaced: |_, setup| setup.settings.tls_cert.is_some(),
    },
    Protection {
        name: "admin_key",
        effect: "without --admin-key, the API of staff may be open to everybody who reaches it",
        read: |setup| line_if(setup.settings.admin_key.is_some()),
        is_replaced: never,
    },
    Protection {
        name: "public_listen",
        effect: "without --public-listen, customers share their address with staff",
        read: |setup| line_if(setup.settings.public_listen.is_some()),
        is_replaced: never,
    },
    Protection {
        name: "jwt",
        effect: "no JWT proves who a customer is",
        read: |setup| line_if(has_jwts(setup)),
        is_replaced: never,
    },
    Protection {
        name: "user_header",
        effect: "--user-header no longer names the header that your reverse proxy overwrites",
        read: |setup| setup.settings.user_header.iter().map(|name| name.to_ascii_lowercase()).collect(),
        is_replaced: |_, setup| has_jwts(setup),
    },
    Protection {
        name: "jwt_require",
        effect: "--jwt-require takes tokens for a login that it has rejected",
        read: |setup| {
            let claims = required_claims(setup).into_iter();
            claims.map(|(claim, values)| format!("{claim}={}", Vec::from_iter(values).join(","))).collect()
        },
        is_replaced: |earlier, setup| {
            let (claim, allowed) = earlier.split_once('=').unwrap_or_default();
            required_claims(setup).get(claim).is_some_and(|values| values.is_subset(&list(allowed).collect()))
        },
    },
    Protection {
        name: "jwt_audience",
        effect: "without --jwt-audience, a token need not be for this shop",
        read: |setup| line_if(setup.settings.jwt_audience.is_some()),
        is_replaced: never,
    },
    Protection {
        name: "jwt_issuer",
        effect: "without --jwt-issuer, a token can be from any issuer that has the key",
        read: |setup| line_if(setup.settings.jwt_issuer.is_some()),
        is_replaced: never,
    },
    Protection {
        name: "first_jwt_issuer",
        effect: "it is no longer first in --jwt-issuer, so users of another issuer get the coupons of the same ids",
        read: |setup| issuers(setup).take(1).map(str::to_owned).collect(),
        is_replaced: |earlier, setup| shares_users(setup) && issuers(setup).any(|issuer| issuer == earlier),
    },
    Protection {
        name: "separate_jwt_users",
        effect: "without --jwt-issuer-users separate, users of different issuers with the same id share their coupons",
        read: |setup| line_if(issuers(setup).count() > 1 && !shares_users(setup)),
        is_replaced: |_, setup| issuers(setup).count() < 2,
    },
    Protection {
        name: "signed_webhook",
        effect: "events no longer go to a webhook with the signature of --webhook-secret-file",
        read: |setup| line_if(setup.settings.events.as_deref().is_some_and(is_webhook)),
        is_replaced: never,
    },
    Protection {
        name: "erase_after_days",
        effect: "user ids are kept for longer than --erase-after-days has allowed",
        read: |setup| setup.settings.erase_after_days.iter().map(u16::to_string).collect(),
        is_replaced: |earlier, setup| {
            setup.settings.erase_after_days.is_some_and(|days| Some(days) <= earlier.parse().ok())
        },
    },
    Protection {
        name: "coupon_table",
        effect: "with --coupon-table off, the table of your shop gets no coupons, and cancellations do not ask it",
        read: |setup| {
            line_if(setup.settings.coupon_table.as_ref().is_some_and(|file| file.as_os_str() != "off"))
        },
        // `memory` rejects a start without the setting, even with `--drop-protections`.
        is_replaced: |_, setup| setup.settings.coupon_table.is_none(),
    },
    Protection {
        name: "ledger_tls",
        effect: "the URL of --ledger demands less of TLS",
        read: |setup| {
            ledger_tls(setup).and_then(|modes| modes.last()).iter().map(ToString::to_string).collect()
        },
        is_replaced: |earlier, setup| ledger_tls(setup).is_none_or(|modes| modes.contains(&earlier)),
    },
    Protection {
        name: "kafka_tls",
        effect: "a listener of --kafka-config beyond loopback is not encrypted",
        read: |setup| line_if(setup.kafka.has_remote_tls && !setup.kafka.has_remote_plaintext),
        is_replaced: |_, setup| !setup.kafka.has_remote_plaintext,
    },
    Protection {
        name: "kafka_authorizer",
        effect: "without authorizer.class.name, every Kafka client can send any command",
        read: |setup| line_if(setup.kafka.has_authorizer),
        is_replaced: |_, setup| !setup.kafka.has_listener,
    },
];

fn line_if(has_protection: bool) -> Vec<String> {
    has_protection.then(String::new).into_iter().collect()
}

fn never(_: &str, _: &Setup<'_>) -> bool {
    false
}

fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn has_jwts(Setup { settings, .. }: &Setup<'_>) -> bool {
    settings.jwt_key.is_some() || settings.jwt_hmac_secret_file.is_some() || settings.jwt_issuer.is_some()
}

fn issuers<'a>(setup: &Setup<'a>) -> impl Iterator<Item = &'a str> {
    list(setup.settings.jwt_issuer.as_deref().unwrap_or_default())
}

fn shares_users(setup: &Setup<'_>) -> bool {
    setup.settings.jwt_issuer_users.as_deref() == Some("shared")
}

/// Fails if the default of `jwt_issuer_users` could give stored winners other ids, and so a second coupon.
pub(crate) fn check_issuer_users(settings: &ServerSettings, flow: &Flow) -> anyhow::Result<()> {
    let issuers = list(settings.jwt_issuer.as_deref().unwrap_or_default());
    ensure!(
        issuers.count() < 2 || settings.jwt_issuer_users.is_some() || !flow.settings().may_share_jwt_users(),
        "this installation began with release 0.1.0, which took an id for the same user at all JWT issuers. Set \
         --jwt-issuer-users to shared to keep that, or to separate if they are different people"
    );
    Ok(())
}

/// The allowed values of each claim.
fn required_claims<'a>(setup: &Setup<'a>) -> BTreeMap<&'a str, BTreeSet<&'a str>> {
    let mut claims = BTreeMap::<_, BTreeSet<_>>::new();
    let pairs = setup.settings.jwt_require.iter().flat_map(|text| list(text));
    for (claim, value) in pairs.filter_map(|pair| pair.split_once('=')) {
        claims.entry(claim.trim()).or_default().insert(value.trim());
    }
    claims
}

/// The modes whose demands the ledger's URL includes. `None` for a file.
fn ledger_tls(setup: &Setup<'_>) -> Option<&'static [&'static str]> {
    let level = setup.settings.ledger.as_ref()?.url().ok()?.tls_level()?;
    Some(&TLS_MODES[..level.into()])
}

impl Protection {
    fn lines(&self, setup: &Setup<'_>) -> Vec<String> {
        let line =
            |value: String| format!("{} {}", self.name, value.replace('\n', " ")).trim_end().to_owned();
        (self.read)(setup).into_iter().map(line).collect()
    }

    /// Returns its lines in `remembered` that the setup lacks.
    fn find_lost<'t>(&self, setup: &Setup<'_>, remembered: &'t str) -> Vec<&'t str> {
        let present = self.lines(setup);
        let is_lost = |line: &&str| {
            let (name, value) = line.split_once(' ').unwrap_or((line, ""));
            name == self.name && !present.iter().any(|own| own == line) && !(self.is_replaced)(value, setup)
        };
        remembered.lines().filter(is_lost).collect()
    }
}

/// The content of [`PROTECTIONS_FILE`].
pub(crate) fn describe(setup: &Setup<'_>) -> String {
    let lines = PROTECTIONS.iter().flat_map(|protection| protection.lines(setup));
    lines.map(|line| line + "\n").collect()
}

/// Fails if the setup lacks a protection in `remembered`, which is the content of a [`PROTECTIONS_FILE`].
pub(crate) fn check(setup: &Setup<'_>, remembered: &str) -> anyhow::Result<()> {
    let mut lost = Vec::new();
    for protection in &PROTECTIONS {
        let lines = protection.find_lost(setup, remembered);
        lost.extend(lines.into_iter().map(|line| format!("\n  - {line}: {}", protection.effect)));
    }
    ensure!(
        lost.is_empty(),
        "the settings lack a protection that an earlier start or another node had:{}\nRestore the setting. If you intend this, \
         start once with --drop-protections",
        lost.concat()
    );
    Ok(())
}

/// Checks a configuration against its data directory, before the start changes anything.
pub fn check_start(config: &Config) -> anyhow::Result<()> {
    // A log in a database has the list that counts, and it is not open yet.
    if config.settings.drop_protections || config.validated.log_database().is_some() {
        return Ok(());
    }
    check_against_folder(config)
}

/// Fails if a configuration lacks a protection that its data directory remembers.
pub(crate) fn check_against_folder(Config { settings, validated, .. }: &Config) -> anyhow::Result<()> {
    let kafka = KafkaAccess::new(&validated.kafka, &validated.kafka_settings.iter().cloned().collect());
    let remembered = fs::read_to_string(validated.data.join(PROTECTIONS_FILE)).unwrap_or_default();
    check(&Setup { settings, kafka }, &remembered)
}

/// Lets the log say once whether customers could claim in the campaigns of earlier releases, which do not say
/// it themselves. They could if the remembered protections have a login, and no `backend_only`. So this must
/// precede [`record`].
pub(crate) fn record_whether_customers_could_claim(flow: &Flow) -> anyhow::Result<()> {
    let settings = flow.settings();
    if settings.shared_value(CUSTOMERS_COULD_CLAIM).is_some() {
        return Ok(());
    }

    let remembered =
        [settings.shared_value(PROTECTIONS_FILE).unwrap_or_default(), read(flow.store())?].join("\n");
    let has = |name| remembered.lines().any(|line| line.split(' ').next() == Some(name));
    let could_claim = (has("jwt") || has("user_header")) && !has("backend_only");
    Ok(settings.set_shared_value(CUSTOMERS_COULD_CLAIM, Some(&could_claim.to_string()))?)
}

/// Reads what the data directory remembers.
pub(crate) fn read(store: &Store) -> io::Result<String> {
    Ok(String::from_utf8_lossy_owned(store.get(PROTECTIONS_FILE)?.unwrap_or_default()))
}

/// Lets the data directory remember the protections of the setup, and no others. A full disk must not stop
/// the server, so an error is only logged.
pub(crate) fn record(store: &Store, setup: &Setup<'_>) {
    let written = read(store).and_then(|old| match describe(setup) {
        new if new == old => Ok(()),
        new if new.is_empty() => store.remove(PROTECTIONS_FILE),
        new => store.put_file(PROTECTIONS_FILE, new.as_bytes()),
    });
    if let Err(error) = written {
        tracing::warn!(%error, "cannot note the protections in the data directory");
    }
}

/// Lets the log remember the protections of a start. It forgets one that the setup lacks only with
/// `--drop-protections`.
pub(crate) fn share_at_start(flow: &Flow, setup: &Setup<'_>) {
    let shared = flow.settings().shared_value(PROTECTIONS_FILE).unwrap_or_default();
    let mut list = describe(setup);
    if !setup.settings.drop_protections {
        let lacking = PROTECTIONS.iter().flat_map(|protection| protection.find_lost(setup, &shared));
        list.extend(lacking.flat_map(|line| [line, "\n"]));
    }
    share(flow, &list);
}

/// Adds the protections that a reload has brought to the list of the log. `before` [describes](describe) the
/// earlier setup. Other nodes may have added or dropped protections since, and that stays.
pub(crate) fn share_added(flow: &Flow, setup: &Setup<'_>, before: &str) {
    let mut list = flow.settings().shared_value(PROTECTIONS_FILE).unwrap_or_default();
    for line in describe(setup).lines() {
        if !before.lines().chain(list.lines()).any(|known| known == line) {
            list.extend([line, "\n"]);
        }
    }
    share(flow, &list);
}

/// A failure is only logged, because the next start repeats this.
fn share(flow: &Flow, list: &str) {
    let list = Some(list).filter(|list| !list.is_empty());
    if let Err(error) = flow.settings().set_shared_value(PROTECTIONS_FILE, list) {
        tracing::warn!(%error, "the log does not remember the protections");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each protection: settings that have it, settings that lose it, and other settings that keep it.
    const CASES: [(&str, &str, &str, &str); 17] = [
        ("tls", "tls_cert = 'a.pem'", "public_tls_cert = 'a.pem'", "tls_cert = 'b.pem'"),
        ("public_tls", "public_tls_cert = 'a.pem'", "", "tls_cert = 'a.pem'"),
        ("admin_key", "admin_key = 'SECRET-1'", "", "admin_key = 'SECRET-2'"),
        ("public_listen", "public_listen = '[::1]:1'", "", "public_listen = '[::1]:2'"),
        ("jwt", "jwt_key = 'https://SECRET@keys'", "user_header = 'x'", "jwt_hmac_secret_file = 'a'"),
        ("user_header", "user_header = 'X-User'", "user_header = 'X-Id'", "jwt_key = 'a'"),
        (
            "jwt_require",
            "jwt_require = ['a=1,a=2', 'b=1']",
            "jwt_require = ['a=1,a=3,b=1']",
            "jwt_require = ['b=1,a=2']",
        ),
        ("jwt_audience", "jwt_audience = 'web'", "", "jwt_audience = 'web,app'"),
        ("jwt_issuer", "jwt_issuer = 'a'", "jwt_key = 'a'", "jwt_issuer = 'a,b'"),
        ("first_jwt_issuer", "jwt_issuer = 'a,b'", "jwt_issuer = 'b,a'", "jwt_issuer = 'a, c, b'"),
        (
            "separate_jwt_users",
            "jwt_issuer = 'a,b'",
            "jwt_issuer = 'a,b'\njwt_issuer_users = 'shared'",
            "jwt_issuer = 'a'",
        ),
        ("signed_webhook", "events = 'https://a/SECRET'", "events = 'topic'", "events = 'https://b'"),
        ("erase_after_days", "erase_after_days = 30", "erase_after_days = 31", "erase_after_days = 7"),
        ("coupon_table", "coupon_table = 'a.toml'", "coupon_table = 'off'", "coupon_table = 'b.toml'"),
        (
            "ledger_tls",
            "ledger = 'postgres://u:SECRET@h/d?sslmode=verify-full&sslrootcert=../engine/cluster/testdata/ca.pem'",
            "ledger = 'postgres://u@h/d?sslmode=require'",
            "ledger = 'postgres://u@other/d?sslmode=verify-full&sslrootcert=../engine/cluster/testdata/ca.pem'",
        ),
        ("kafka_tls", "kafka_listen = 'tls'", "kafka_listen = 'plaintext'", ""),
        ("kafka_authorizer", "kafka_listen = 'authorizer'", "kafka_listen = 'loopback'", ""),
    ];

    /// `kafka_listen` names the kind of the listener, because a real one needs certificates.
    fn with_setup<T>(settings: &str, read: impl FnOnce(&Setup<'_>) -> T) -> T {
        let settings: ServerSettings = toml::from_str(settings).unwrap();
        let listener = settings.kafka_listen.as_deref();
        let kafka = KafkaAccess {
            has_listener: listener.is_some(),
            has_authorizer: listener == Some("authorizer"),
            has_remote_tls: listener == Some("tls"),
            has_remote_plaintext: listener == Some("plaintext"),
        };
        read(&Setup { settings: &settings, kafka })
    }

    #[test]
    fn each_protection_is_lost_unless_it_is_kept_or_replaced() {
        assert_eq!(CASES.map(|(name, ..)| name), PROTECTIONS.map(|protection| protection.name));
        for (name, having, losing, keeping) in CASES {
            let remembered = with_setup(having, describe);
            assert!(!remembered.contains("SECRET"), "{remembered}");

            let start = |settings| with_setup(settings, |setup| check(setup, &remembered));
            assert!(start(losing).unwrap_err().to_string().contains(&format!("- {name}")), "{name}");
            assert!(start(having).is_ok() && start(keeping).is_ok(), "{name}");
        }
    }

    #[test]
    fn a_remembered_name_that_is_no_protection_is_not_lost() {
        with_setup("", |setup| check(setup, "strict 2\nissue_rate\n")).unwrap();
    }
}
