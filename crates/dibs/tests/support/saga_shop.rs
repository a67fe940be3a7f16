//! A server with sagas and a test clock, and access to its topics.

use std::{path::Path, time::Duration};

use dibs_client::{
    TopicPartition, TopicReader,
    batch::{BatchBuilder, Failure, Header, Record},
};
use rusqlite::Connection;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    contract::Api,
    intake::KAFKA,
    producer::Producer,
    server::{Server, wait_until},
    staff::grant,
};

pub(crate) const EVENTS: &str = "dibs.coupons";
/// Cause of the records that the shop's consumers dead-letter.
const CAUSE: &str = "shop.Failure";
const MAPPING: &str = r#"
table = "wallet"
key = ["code"]
checkout_updates_conditionally = true
columns = { code = "code", member = "user", state = { issued = "ISSUED", used = "USED", cancelled = "GONE" } }
"#;

fn open_database(folder: &TempDir) -> Connection {
    let database = Connection::open(folder.path().join("data/ledger.db")).unwrap();
    database.busy_timeout(Duration::from_secs(60)).unwrap();
    database
}

pub(crate) fn read_repository_file(path: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)).unwrap()
}

/// The first saga definition on a page of the manual.
pub(crate) fn documented_definition(page: &str) -> String {
    let text = read_repository_file(&format!("docs/{page}"));
    let mut blocks = text.split("```").filter_map(|block| block.strip_prefix("toml\n"));
    blocks.find(|block| block.starts_with("[saga.")).unwrap().to_owned()
}

pub(crate) fn header<'a>(record: &Record<'a>, name: &str) -> &'a [u8] {
    record.headers.iter().find(|header| header.name == name).unwrap().value.unwrap()
}

pub(crate) fn value(record: &Record<'_>) -> Value {
    serde_json::from_slice(record.value.unwrap()).unwrap()
}

pub(crate) struct Shop {
    pub(crate) server: Server,
    pub(crate) api: Api<'static>,
    producer: Producer,
    folder: TempDir,
}

impl Shop {
    pub(crate) fn start(definition: &str) -> Shop {
        Shop::start_in(tempfile::tempdir().unwrap(), definition)
    }

    /// Its checkout uses coupons in the table `wallet`, so each cancellation waits for that.
    pub(crate) fn start_with_table(definition: &str) -> Shop {
        let folder = tempfile::tempdir().unwrap();
        std::fs::create_dir(folder.path().join("data")).unwrap();
        open_database(&folder)
            .execute_batch("CREATE TABLE wallet (code TEXT UNIQUE, member TEXT, state TEXT)")
            .unwrap();
        std::fs::write(folder.path().join("table.toml"), MAPPING).unwrap();
        Shop::start_in(folder, definition)
    }

    /// The database of the ledger and the table.
    pub(crate) fn database(&self) -> Connection {
        open_database(&self.folder)
    }

    fn start_in(folder: TempDir, definition: &str) -> Shop {
        let file = folder.path().join("sagas.toml");
        std::fs::write(&file, definition).unwrap();
        let sagas = ["--sagas", file.to_str().unwrap(), "--accept", "saga_compensation_undeclared"];
        let mut flags = [&KAFKA[..], &["--test-clock"], &sagas].concat();
        let mapping = folder.path().join("table.toml");
        if mapping.exists() {
            flags.extend(["--coupon-table", mapping.to_str().unwrap()]);
        }
        let mut server = Server::start_in(&folder.path().join("data"), &flags);
        let api = Api::new(&server.address);
        server.wait_until_ready();
        wait_until("the sagas run", || (api.get("/v1/sagas").status == 200).then_some(()));
        Shop { producer: Producer::connect(&server.kafka_address()), server, api, folder }
    }

    pub(crate) fn crash_and_restart(mut self, definition: &str) -> Shop {
        self.server.kill();
        Shop::start_in(self.folder, definition)
    }

    /// Waits until all events are published, their sagas have started, and all commands are sent.
    pub(crate) fn settle(&self) {
        self.api.advance(1);
    }

    /// Creates a campaign that the manual's definition selects, with one coupon for each buyer.
    pub(crate) fn sell(&self, id: &str, buyers: &[&str]) {
        let campaign = json!({"id": id, "stock": buyers.len(), "waitlist": 1, "data": {"saga": "fulfil"}});
        self.api.post("/v1/campaigns", &campaign).expect_status(201);
        for buyer in buyers {
            self.api.claim(id, buyer).expect_status(201);
        }
        self.settle();
    }

    /// Issues a coupon to `visitor` in a new campaign without `data`.
    pub(crate) fn give_away(&self, id: &str) {
        self.api.post("/v1/campaigns", &json!({"id": id, "stock": 1})).expect_status(201);
        self.api.claim(id, "visitor").expect_status(201);
    }

    /// Grants a coupon to `guest`.
    pub(crate) fn grant(&self, campaign: &str) {
        let settings = json!({"add_unit": true, "skip_waitlist": true});
        grant(&self.api, campaign, "guest", &settings).expect_status(200);
    }

    /// Replaces the first coupon with one for `friend`.
    pub(crate) fn replace(&self, campaign: &str) {
        let settings = json!({"grant_reason": "transfer", "replaces_rank": 1});
        grant(&self.api, campaign, "friend", &settings).expect_status(200);
    }

    pub(crate) fn create_topic(&self, name: &str) {
        self.producer.create_topic(name, 1);
    }

    pub(crate) fn read(&self, topic: &str, mut each: impl FnMut(&TopicPartition, &Record<'_>)) {
        let Producer { cluster, runtime } = &self.producer;
        runtime.block_on(async {
            let topics = [cluster.topic(topic, false).await.unwrap()];
            let mut reader = TopicReader::open(cluster, &topics, None, None).await.unwrap();
            while reader.read_next(&mut each).await.unwrap() {}
        });
    }

    pub(crate) fn write(&self, target: &TopicPartition, batch: Vec<u8>) {
        self.producer.runtime.block_on(self.producer.cluster.write_batch(target, batch.into())).unwrap();
    }

    /// The values of a topic's records, in their order.
    pub(crate) fn values(&self, topic: &str) -> Vec<Value> {
        let mut values = Vec::new();
        self.read(topic, |_, record| values.push(value(record)));
        values
    }

    /// The correlation id and the reply partition of each command in a topic, in its order.
    pub(crate) fn commands(&self, topic: &str) -> Vec<(Vec<u8>, i32)> {
        let mut commands = Vec::new();
        self.read(topic, |_, record| {
            let partition = i32::from_be_bytes(header(record, "kafka_replyPartition").try_into().unwrap());
            commands.push((header(record, "kafka_correlationId").to_vec(), partition));
        });
        commands
    }

    /// Replies to one of [`Shop::commands`] that its customer has paid.
    pub(crate) fn reply_paid(&self, command: &(Vec<u8>, i32)) {
        self.reply(command, &json!({"status": "PAID"}));
    }

    /// Replies to one of [`Shop::commands`].
    pub(crate) fn reply(&self, (correlation, partition): &(Vec<u8>, i32), reply: &Value) {
        let mut batch = BatchBuilder::new();
        let headers = [Header { name: "kafka_correlationId", value: Some(correlation) }];
        batch.push_at_with(0, None, Some(reply.to_string().as_bytes()), &headers);
        self.write(&TopicPartition::new("dibs.sagas", *partition), batch.finish(0));
    }

    /// Dead-letters some records as a failing consumer does, and replays them as its operator does.
    pub(crate) fn replay(&self, topic: &str, mut is_selected: impl FnMut(&Record<'_>) -> bool) {
        let mut batch = BatchBuilder::new();
        let mut time = None;
        self.read(topic, |&TopicPartition { partition, .. }, record| {
            if is_selected(record) {
                let failure =
                    Failure { topic, partition, timestamp_type: None, class: CAUSE, message: "a bug" };
                batch.push_dead_letter(record, &failure);
                time = time.max(Some(record.timestamp));
            }
        });
        let Some(time) = time else { return };
        let dead_letters = format!("{topic}-dlt");
        self.producer.create_topic(&dead_letters, 1);
        self.write(&TopicPartition::new(&dead_letters, 0), batch.finish(time));
        let path = format!("/v1/dead-letters/{topic}/replay");
        wait_until("all records are replayed", || {
            let page = self.api.post(&path, &json!({"cause": CAUSE, "execute": true})).expect_status(200);
            page["next"].is_null().then_some(())
        });
    }
}
