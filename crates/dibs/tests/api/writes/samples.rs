//! A server on which every write has something to do, and a valid request for each route.

use std::{
    fs,
    net::TcpListener,
    sync::{Arc, atomic::AtomicU16},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::{
    commands::back_up,
    contract::Api,
    events::{create_letters, serve_webhooks},
    http::Response,
    server::{ADMIN_KEY, Server, wait_until},
};

/// The customer of all samples. The journal must not have this id.
pub(super) const USER: &str = "kim-4711";

const SAGAS: &str = r#"
[saga.fulfil]
reply.success.field = "ok"
step = [
    { name = "charge", command = "payments.commands", compensate = false, timeout = "1000h" },
    { name = "ship", command = "shipping.commands", compensate = false, timeout = "1000h" },
]
"#;

/// The mapping of a coupon table that only campaigns with `data` fill.
const TABLE: &str = "table = 'wallet'\nkey = ['code']\nskip_without_data = true\ncheckout_in_shop = false\n\
                     columns = { code = 'code', policy = 'data.policy' }";

/// A valid request.
pub(super) struct Sample {
    pub(super) path: String,
    pub(super) body: Vec<u8>,
    /// A read whose answer the request changes.
    pub(super) probe: Option<String>,
    /// A body that asks for something else.
    pub(super) other: Option<Value>,
}

impl Sample {
    fn new(path: impl ToString, body: &Value) -> Sample {
        let body = match body {
            Value::Null => Vec::new(),
            Value::String(file) => file.chars().map(|byte| byte as u8).collect(),
            object => object.to_string().into(),
        };
        Sample { path: path.to_string(), body, probe: None, other: None }
    }

    fn seen_in(self, probe: impl ToString) -> Sample {
        Sample { probe: Some(probe.to_string()), ..self }
    }

    fn or(self, other: Value) -> Sample {
        Sample { other: Some(other), ..self }
    }
}

/// A standby with sagas, dead letters, a webhook that refuses, and a win that only its receipt proves.
pub(super) struct World {
    pub(super) server: Server,
    receipt: Value,
    args: Vec<String>,
    folder: TempDir,
}

fn open_ledger(folder: &TempDir) -> rusqlite::Connection {
    let db = rusqlite::Connection::open(folder.path().join("data/ledger.db")).unwrap();
    db.busy_timeout(std::time::Duration::from_secs(60)).unwrap();
    db
}

impl World {
    pub(super) fn start() -> World {
        let (folder, hooks) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
        let file = |name: &str, text: &str| {
            fs::write(folder.path().join(name), text).unwrap();
            folder.path().join(name).display().to_string()
        };
        let (sagas, secret) =
            (file("sagas.toml", SAGAS), file("secret", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"));
        let url = format!("http://{}/hooks", hooks.local_addr().unwrap());
        serve_webhooks(hooks, Arc::new(AtomicU16::new(400)));
        let first = Server::start(&["--test-clock"]);
        let api = Api::new(&first.address);
        api.post("/v1/campaigns", &json!({"id": "lost", "stock": 1})).expect_status(201);
        back_up(&first, &folder.path().join("data"));
        let receipt = api.claim("lost", USER).expect_status(201)["receipt"].take();
        let public = first.url();
        let table = file("table.toml", TABLE);
        open_ledger(&folder)
            .execute_batch("CREATE TABLE wallet (code TEXT PRIMARY KEY, policy INT)")
            .unwrap();
        let args =
            ["--test-clock", "--admin-key", ADMIN_KEY, "--kafka-listen", "127.0.0.1:0", "--sagas", &sagas];
        let args = [
            &args[..],
            &["--events", &url, "--webhook-secret-file", &secret, "--public-url", &public],
            &["--coupon-table", &table, "--user-header=x-user", "--accept=no_rows"],
        ]
        .concat();
        let mut server = Server::start_in(&folder.path().join("data"), &args);
        create_letters(&server.kafka_address());
        server.wait_for_ledger();
        let world = World { server, receipt, args: args.into_iter().map(str::to_owned).collect(), folder };
        world.post("/v1/campaigns/lost/resume", &json!({"missing_wins": 1}));
        world.post("/v1/take-over/finish", &Value::Null);
        world
    }

    /// Kills the server, changes its folder, and starts it again.
    pub(super) fn restart_with(self, change: fn(&std::path::Path)) -> World {
        let World { server, receipt, args, folder } = self;
        drop(server);
        change(&folder.path().join("data"));
        let server =
            Server::start_in(&folder.path().join("data"), &Vec::from_iter(args.iter().map(String::as_str)));
        World { server, receipt, args, folder }
    }

    pub(super) fn api(&self) -> Api<'static> {
        Api::new(&self.server.address)
    }

    #[track_caller]
    pub(super) fn post(&self, path: &str, body: &Value) -> Value {
        let answer: Response = wait_until("the server is ready", || {
            Some(self.api().post(path, body)).filter(|answer| answer.status != 503)
        });
        assert!(answer.status < 300, "{path}: {}", answer.text());
        answer.json()
    }

    /// Creates a campaign, and returns its path.
    fn campaign(&self, id: &str, settings: &Value) -> String {
        let mut definition = json!({"id": id, "stock": 5});
        definition.as_object_mut().unwrap().extend(settings.as_object().cloned().unwrap_or_default());
        self.post("/v1/campaigns", &definition);
        format!("/v1/campaigns/{id}")
    }

    /// Prepares what a route needs. A new route that writes needs a line here.
    pub(super) fn sample(&self, method: &str, route: &str) -> Sample {
        let id: String = route.chars().filter(char::is_ascii_alphabetic).skip(1).collect();
        if let Some(rest) = route.strip_prefix("/v1/campaigns/{id}/") {
            return self.sample_of_campaign(&id, rest);
        }
        if let Some(rest) = route.strip_prefix("/v1/coupons/{code}/") {
            let claims = format!("{}/claims", self.campaign(&id, &Value::Null));
            let coupon = format!(
                "/v1/coupons/{}",
                self.post(&claims, &json!({"user": USER}))["code"].as_str().unwrap()
            );
            let at = |body: &Value| Sample::new(format!("{coupon}/{rest}"), body).seen_in(&coupon);
            return match rest {
                "redeem" => at(&json!({"by": "till 7"})),
                "unredeem" => {
                    self.post(&format!("{coupon}/redeem"), &json!({"by": "till 7"}));
                    at(&json!({"by": "till 7"})).or(json!({"by": "till 8"}))
                }
                "cancel" => at(&json!({"cancel_reason": "abuse"})).or(json!({})),
                _ => panic!("{route} has no sample"),
            };
        }
        self.other_sample(method, route)
    }

    fn sample_of_campaign(&self, id: &str, rest: &str) -> Sample {
        let settings = match rest {
            "publish" => json!({"draft": true}),
            "missing-rows" => json!({"data": {"policy": 1}}),
            "draw" => json!({"opens_at": self.api().time_in(60), "draw_seconds": 60}),
            "codes" | "codes/remove" => json!({"draft": true, "imported_codes": true}),
            "parts/pause" | "parts/resume" | "parts/close" => json!({"choices": {"item": ["mug", "bag"]}}),
            "claims" => json!({"choices": {"item": ["mug", "bag"]}, "per_user_limit": 2}),
            "claims/{user}/confirm" | "claims/{user}/cancel" | "claims/{user}/extend" => {
                json!({"hold_seconds": 86_400, "per_user_limit": 2})
            }
            _ => Value::Null,
        };
        let campaign = self.campaign(id, &settings);
        let at = |body: Value| {
            Sample::new(format!("{campaign}/{}", rest.replace("{user}", USER)), &body).seen_in(&campaign)
        };
        let claim =
            |key| self.api().post_with_key(&format!("{campaign}/claims"), key, &json!({"user": USER}));
        let import = || {
            self.api().call(
                "POST",
                &format!("{campaign}/codes"),
                &[("authorization", &format!("Bearer {ADMIN_KEY}"))],
                b"A-1\nA-2\n",
            )
        };
        match rest {
            "availability" => Sample::new(format!("{campaign}/{rest}"), &json!({"user": USER})),
            "change" => at(json!({"title": "Summer"})).or(json!({"closes_at": "2099-01-01T00:00:00Z"})),
            "apply" => at(json!({"id": id, "stock": 5, "title": "Summer"})).or(json!({"id": id, "stock": 5})),
            "restock" => at(json!({"units": 10})).or(json!({"units": 500})),
            "grants" => at(json!({"user": USER, "grant_reason": "sponsor"}))
                .or(json!({"user": "lee", "grant_reason": "sponsor"})),
            "publish" | "pause" | "close" => at(Value::Null),
            "resume" => {
                self.post(&format!("{campaign}/pause"), &Value::Null);
                at(Value::Null)
            }
            "draw" => {
                self.api().advance(70);
                claim("a").expect_status(202);
                self.api().advance(600);
                at(json!({"seed": "a seed of sixteen bytes"})).or(json!({"seed": "another seed of 16 bytes"}))
            }
            "codes" => at(json!("B-1\nB-2\n")).seen_in(format!("{campaign}/codes")),
            "codes/remove" => {
                import().expect_status(200);
                at(json!("A-1\n")).seen_in(format!("{campaign}/codes"))
            }
            "page" => at(json!({"benefit": "90% off"})).seen_in(format!("{campaign}/page")).or(json!({})),
            "claims" => at(json!({"user": USER, "choice": {"item": "mug"}}))
                .or(json!({"user": USER, "choice": {"item": "bag"}})),
            "claims/{user}/confirm" | "claims/{user}/cancel" => {
                for key in ["a", "b"] {
                    claim(key).expect_status(201);
                }
                at(json!({"rank": 1, "order": "A-1"})).or(json!({"rank": 2, "order": "A-1"}))
            }
            "claims/{user}/extend" => {
                for key in ["a", "b"] {
                    claim(key).expect_status(201);
                }
                let sample = at(json!({"rank": 2, "hold_seconds": 88_000}))
                    .or(json!({"rank": 2, "hold_seconds": 88_001}));
                sample.seen_in(format!("{campaign}/claims/{USER}"))
            }
            "rehearsal" => Sample { probe: None, ..at(json!({"users": 10})).or(json!({"users": 11})) },
            "links" | "links/withdraw" => {
                self.post(&format!("{campaign}/links"), &json!({"link_users": [USER, "lee"]}));
                Sample { probe: None, ..at(json!({"link_users": [USER]})).or(json!({"link_users": ["lee"]})) }
            }
            "links/sheet" => {
                Sample::new(format!("{campaign}/{rest}?skip_lines=0"), &json!(format!("{USER}\nlee\n")))
            }
            "proof" => Sample { probe: None, ..at(Value::Null) },
            _ => self.sample_of_brake(&campaign, rest, at),
        }
    }

    fn sample_of_brake(&self, campaign: &str, rest: &str, at: impl Fn(Value) -> Sample) -> Sample {
        let part = |item| json!({"per": {"item": item}});
        match rest {
            "redemptions/stop" => at(Value::Null),
            "redemptions/resume" => {
                self.post(&format!("{campaign}/redemptions/stop"), &Value::Null);
                at(Value::Null)
            }
            "missing-rows" => {
                self.post(&format!("{campaign}/claims"), &json!({"user": USER}));
                self.api().advance(0);
                open_ledger(&self.folder).execute_batch("DELETE FROM wallet").unwrap();
                Sample {
                    probe: None,
                    ..at(json!({"decision": "insert"})).or(json!({"decision": "leave_out"}))
                }
            }
            "recall" => at(json!({"recall_reason": "A wrong price"})).or(json!({"recall_reason": "A leak"})),
            "quantity" => at(json!({"quantity": 70})).or(json!({"quantity": 80})),
            "reduce" => at(json!({"units": 1})).or(json!({"units": 2})),
            "parts/pause" | "parts/close" => at(part("mug")).or(part("bag")),
            "parts/resume" => {
                self.post(&format!("{campaign}/parts/pause"), &part("mug"));
                at(part("mug")).or(part("bag"))
            }
            _ => panic!("{rest} has no sample"),
        }
    }

    fn other_sample(&self, method: &str, route: &str) -> Sample {
        let at = |body: Value| Sample::new(route, &body);
        let refused_event = || {
            let event = || {
                self.api().get_as_admin("/v1/refused-events").json()["causes"][0]["event"]
                    .as_str()
                    .map(str::to_owned)
            };
            wait_until("the webhook has refused an event", event)
        };
        let letters = |action: &str, key: &str| {
            let sample = Sample::new(
                format!("/v1/dead-letters/orders/{action}"),
                &json!({"key": key, "execute": true}),
            );
            sample.seen_in("/v1/dead-letters/orders").or(json!({"execute": true}))
        };
        match (method, route) {
            (_, "/v1/campaigns") => at(json!({"id": "new", "stock": 5}))
                .seen_in("/v1/campaigns/new")
                .or(json!({"id": "new", "stock": 6})),
            (_, "/v1/apply") => at(json!({"id": "filed", "stock": 5, "title": "Summer"}))
                .seen_in(self.campaign("filed", &Value::Null))
                .or(json!({"id": "filed", "stock": 5})),
            (_, "/v1/campaigns/{id}") => {
                let draft = self.campaign("discarded", &json!({"draft": true}));
                Sample::new(&draft, &Value::Null).seen_in(draft)
            }
            (_, "/v1/pictures") => at(json!("\u{89}PNG\r\n\u{1a}\n picture")),
            (_, "/v1/code-files") => at(json!("A-1\n")),
            (_, "/v1/claims") => {
                let campaign = self.campaign("batched", &json!({}));
                at(json!({"claims": [{"campaign": "batched", "claim": {"user": USER}}]})).seen_in(campaign)
            }
            (_, "/v1/symbols") => at(json!({"text": "A-1"})),
            (_, "/v1/api-keys") => at(json!({"name": "till-7", "role": "till"}))
                .seen_in(route)
                .or(json!({"name": "till-8", "role": "till"})),
            (_, "/v1/api-keys/{name}") => {
                self.post("/v1/api-keys", &json!({"name": "old", "role": "till"}));
                Sample::new("/v1/api-keys/old", &Value::Null).seen_in("/v1/api-keys")
            }
            (_, "/v1/dead-letters/{topic}/replay") => letters("replay", "kim"),
            (_, "/v1/dead-letters/{topic}/drop") => letters("drop", "lee"),
            (_, "/v1/sagas") => {
                let id = self.post("/v1/sagas/fulfil", &json!({}))["id"].as_str().unwrap().to_owned();
                at(json!({"action": "done", "id": id}))
                    .seen_in("/v1/sagas?step=ship")
                    .or(json!({"action": "skip", "id": id}))
            }
            (_, "/v1/sagas/{saga}") => {
                Sample::new("/v1/sagas/fulfil", &json!({"user": USER})).or(json!({"user": "lee"}))
            }
            (_, "/v1/take-over/receipts") => at(json!({"receipts": [self.receipt]}))
                .seen_in("/v1/campaigns/lost")
                .or(json!({"receipts": []})),
            (_, "/v1/refused-events") => at(json!({"id": refused_event()})).or(json!({"reason": "any"})),
            (_, "/v1/refused-events/{id}") => {
                Sample::new(format!("/v1/refused-events/{}", refused_event()), &Value::Null)
            }
            ("POST", "/v1/session") => at(json!({"key": ADMIN_KEY})),
            (_, "/v1/session" | "/v1/audit" | "/v1/take-over/finish" | "/v1/take-over/acknowledge") => {
                at(Value::Null)
            }
            (_, "/v1/clock/advance") => at(json!({"seconds": 60})).or(json!({"seconds": 61})),
            (_, "/v1/erasures") => at(json!({"user": USER}))
                .seen_in(format!("/v1/users/{USER}/coupons"))
                .or(json!({"user": "lee"})),
            _ => panic!("{method} {route} has no sample"),
        }
    }
}
