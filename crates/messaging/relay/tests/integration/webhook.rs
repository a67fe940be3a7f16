//! The relay with a receiver of webhooks that answers as real ones do.

use std::{
    collections::BTreeMap,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
};

use dibs_relay::{Columns, Errors, Outbox, Relay, Target, WebhookSecret, WebhookTarget};
use dibs_sql::{Connection, DatabaseUrl};
use tokio::sync::watch;

/// A request as the receiver sees it.
#[derive(Clone, Debug)]
struct Request {
    headers: BTreeMap<String, String>,
    body: String,
}

/// A receiver. `answer` gets the number of the request, from 0, and returns the status and further header
/// lines.
struct Receiver {
    url: String,
    requests: Arc<Mutex<Vec<Request>>>,
    /// Number of accepted events.
    accepted: watch::Receiver<usize>,
}

type Answer = Box<dyn Fn(usize, &Request) -> (u16, String) + Send + Sync>;

impl Receiver {
    fn start(answer: Answer) -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}/hooks", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (all, answer) = (requests.clone(), Arc::new(answer));
        let (sender, accepted) = watch::channel(0);
        let sender = Arc::new(sender);
        thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (all, answer, sender) = (all.clone(), answer.clone(), sender.clone());
                thread::spawn(move || serve(stream, &all, &answer, &sender));
            }
        });
        Receiver { url, requests, accepted }
    }

    fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Bodies of the requests for an event, in their order.
    fn attempts(&self, id: &str) -> Vec<String> {
        self.requests()
            .into_iter()
            .filter(|request| request.headers["webhook-id"] == id)
            .map(|r| r.body)
            .collect()
    }
}

/// Serves a connection until the client closes it.
fn serve(stream: TcpStream, all: &Mutex<Vec<Request>>, answer: &Answer, accepted: &watch::Sender<usize>) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut writer = stream;
    loop {
        let (mut line, mut headers) = (String::new(), BTreeMap::new());
        if reader.read_line(&mut line).unwrap_or_default() == 0 {
            return;
        }
        loop {
            line.clear();
            reader.read_line(&mut line).unwrap();
            let Some((name, value)) = line.split_once(':') else { break };
            headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
        let mut body = vec![0; headers["content-length"].parse().unwrap()];
        reader.read_exact(&mut body).unwrap();
        let request = Request { headers, body: String::from_utf8(body).unwrap() };
        let number = {
            let mut all = all.lock().unwrap();
            all.push(request.clone());
            all.len() - 1
        };
        let (status, more) = answer(number, &request);
        let answered =
            writer.write_all(format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n{more}\r\n").as_bytes());
        if answered.is_err() {
            return;
        }
        accepted.send_modify(|accepted| *accepted += usize::from(status < 300));
    }
}

/// An outbox in a file, with events of the aggregates `a0` to `a9` by turns.
async fn outbox(folder: &tempfile::TempDir, events: usize) -> (Outbox, Connection) {
    let file = folder.path().join("shop.db");
    std::fs::write(&file, "").unwrap();
    let url: DatabaseUrl = format!("sqlite:{}", file.display()).parse().unwrap();
    let mut db = Connection::open(&url, None).await.unwrap();
    db.run(
        "CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, aggregatetype TEXT, aggregateid TEXT, type TEXT, payload TEXT)",
    )
    .await
    .unwrap();
    for number in 0..events {
        let sql = format!(
            "INSERT INTO outbox (aggregateid, type, payload) VALUES ('a{}', 'won', '{{}}')",
            number % 10
        );
        db.run(&sql).await.unwrap();
    }
    let (columns, table) = (Columns::default(), Some("outbox".into()));
    let outbox = Outbox {
        url,
        password: None,
        table,
        columns,
        condition: None,
        mark: None,
        confirms_deletion: false,
        time_zone: None,
        source: None,
        written: None,
    };
    (outbox, db)
}

/// Runs a relay until the receiver has accepted this number of events. Then the table has none of them.
async fn run_until_accepted(events: usize, outbox: &Outbox, receiver: &Receiver, db: &mut Connection) {
    let count = async |db: &mut Connection| -> usize {
        let rows = db.query_texts("SELECT count(*) FROM outbox").await.unwrap().concat();
        rows[0].as_deref().unwrap().parse().unwrap()
    };
    let before = count(db).await;
    let secret = WebhookSecret::parse("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    let target = WebhookTarget::new(&receiver.url, secret, None).unwrap();
    let (stop, stopped) = watch::channel(false);
    let running = tokio::spawn(Relay::new(outbox.clone(), Target::Webhook(target)).run(stopped));
    receiver.accepted.clone().wait_for(|accepted| *accepted == events).await.unwrap();
    stop.send_replace(true);
    running.await.unwrap().unwrap();
    assert_eq!(count(db).await, before - events);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_endpoint_that_wants_a_rest_gets_no_more_requests() {
    let folder = tempfile::tempdir().unwrap();
    let (outbox, mut db) = outbox(&folder, 500).await;
    // The first responses ask for a rest of a second.
    let receiver = Receiver::start(Box::new(|number, _| match number {
        0..2 => (429, "retry-after: 1\r\n".into()),
        _ => (204, String::new()),
    }));
    run_until_accepted(500, &outbox, &receiver, &mut db).await;
    let requests = receiver.requests();
    assert!(requests.len() <= 516 + 16, "{} requests for 500 events", requests.len());
    let mut last: BTreeMap<String, u64> = BTreeMap::new();
    for (number, request) in requests.iter().enumerate() {
        let id: u64 = request.headers["webhook-id"].parse().unwrap();
        if number >= 16 {
            let before = last.insert((id % 10).to_string(), id);
            assert!(before.is_none_or(|before| before < id), "the events of an aggregate are out of order");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_event_stops_neither_the_endpoint_nor_other_aggregates() {
    let folder = tempfile::tempdir().unwrap();
    let (outbox, mut db) = outbox(&folder, 30).await;
    // Event 3 belongs to the aggregate a2, as do 13 and 23.
    let receiver = Receiver::start(Box::new(|_, request| {
        let is_refused = request.headers["webhook-id"] == "3";
        (if is_refused { 500 } else { 200 }, String::new())
    }));
    run_until_accepted(27, &outbox, &receiver, &mut db).await;
    assert!(receiver.attempts("13").is_empty(), "it waits for event 3");
    let attempts = receiver.attempts("3");
    assert!(
        attempts.windows(2).all(|two| two[0] == two[1]),
        "the time changes with the attempt: {attempts:?}"
    );
    // A new relay knows the event, and removes it from the list once it is delivered.
    let refused = Errors::open(&mut db, &outbox).await.unwrap().list().await.unwrap();
    assert_eq!(refused.iter().map(|event| &*event.id).collect::<Vec<_>>(), ["3"]);
    let receiver = Receiver::start(Box::new(|_, _| (200, String::new())));
    run_until_accepted(3, &outbox, &receiver, &mut db).await;
    let ids: Vec<String> =
        receiver.requests().iter().map(|request| request.headers["webhook-id"].clone()).collect();
    assert_eq!(ids, ["3", "13", "23"]);
    assert_eq!(Errors::open(&mut db, &outbox).await.unwrap().list().await.unwrap(), []);
}
