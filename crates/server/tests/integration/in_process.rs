//! A whole server in the process of the test.

use std::{
    fs,
    path::Path,
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use dibs_erasure::Request;
use dibs_server::{
    Control, Metrics, Server,
    config::{Config, ConfigSource, ServerSettings},
    socket,
};
use serde_json::{Value, json};

const KEY: &str = "the-first-admin-key";

struct RunningServer {
    url: String,
    control: Control,
    thread: JoinHandle<anyhow::Result<()>>,
}

impl RunningServer {
    fn start(config: Config) -> RunningServer {
        let server = Server::start(config, Metrics::default()).unwrap();
        let (url, control) = (format!("http://{}", server.address()), server.control());
        RunningServer { url, control, thread: thread::spawn(|| server.run()) }
    }

    fn stop(self) {
        self.control.stop();
        self.thread.join().unwrap().unwrap();
    }

    /// Returns status and body. Repeats the request while the server replays its log.
    fn post(&self, path: &str, key: &str, body: &Value) -> (u16, Value) {
        wait_for("an answer other than 503", || {
            let request = ureq::post(format!("{}{path}", self.url));
            let request = request.config().http_status_as_error(false).proxy(None).build();
            let mut answer =
                request.header("authorization", format!("Bearer {key}")).send_json(body).unwrap();
            let status = answer.status().as_u16();
            (status != 503).then(|| (status, answer.body_mut().read_json().unwrap()))
        })
    }

    fn create(&self, campaign: &str, key: &str) -> u16 {
        self.post("/v1/campaigns", key, &json!({"id": campaign, "stock": 5})).0
    }

    /// Returns status and rank.
    fn claim(&self, user: &str) -> (u16, Value) {
        let (status, answer) = self.post("/v1/campaigns/c/claims", KEY, &json!({"user": user}));
        (status, answer["rank"].clone())
    }
}

fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(Instant::now() < deadline, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

fn settings(folder: &Path) -> ServerSettings {
    ServerSettings {
        data: Some(folder.join("data")),
        listen: Some("127.0.0.1:0".into()),
        ..Default::default()
    }
}

fn start(folder: &Path) -> RunningServer {
    let settings = ServerSettings { admin_key: Some(KEY.to_owned().into()), ..settings(folder) };
    RunningServer::start(Config::new(settings).unwrap())
}

#[test]
fn a_win_is_there_after_a_stop_and_a_new_start() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path());
    assert_eq!(server.create("c", KEY), 201);
    assert_eq!(server.claim("kim"), (201, json!(1)));
    server.stop();

    let server = start(folder.path());
    assert_eq!(server.claim("lee"), (201, json!(2)));
    assert_eq!(server.claim("kim"), (200, json!(1)));
    server.stop();
}

#[test]
fn a_running_server_erases_a_user_and_continues_at_its_address() {
    let folder = tempfile::tempdir().unwrap();
    let server = start(folder.path());
    assert_eq!(server.create("c", KEY), 201);
    assert_eq!(server.claim("kim"), (201, json!(1)));
    assert_eq!(server.claim("lee"), (201, json!(2)));

    let request = Request { user: vec!["kim".into()], ..Request::default() };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let erased = runtime.block_on(async {
        let stream = socket::connect(&folder.path().join("data")).unwrap().expect("the server listens");
        socket::ask(stream, &request).await.unwrap()
    });
    assert_eq!(erased.report["dibs.claims"].erased, 1);

    assert_eq!(server.claim("lee"), (200, json!(2)));
    // The first win belongs to an alias now.
    assert_eq!(server.claim("kim"), (201, json!(3)));
    server.stop();
}

#[test]
fn a_reload_applies_the_admin_key_of_the_file() {
    const NEW_KEY: &str = "the-second-admin-key";
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("dibs.toml");
    fs::write(&file, format!("admin_key = {KEY:?}")).unwrap();
    let source = ConfigSource::new(settings(folder.path()), Some(file.clone()));
    let server = RunningServer::start(source.load().unwrap());

    fs::write(&file, format!("admin_key = {NEW_KEY:?}")).unwrap();
    assert_eq!(server.create("before", KEY), 201);
    server.control.reload();
    wait_for("the new key", || (server.create("after", NEW_KEY) == 201).then_some(()));
    assert_eq!(server.create("old", KEY), 401);
    server.stop();
}
