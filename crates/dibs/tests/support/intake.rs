//! A shop that sends its claims through a topic.

use serde_json::{Value, json};

use super::{
    checks::{Kind, check},
    contract::Api,
    producer::Producer,
    server::{Server, wait_until},
};

pub(crate) const KAFKA: [&str; 2] = ["--kafka-listen", "127.0.0.1:0"];

/// A server, and a producer that writes to it.
pub(crate) struct Shop {
    pub(crate) server: Server,
    pub(crate) api: Api<'static>,
    pub(crate) producer: Producer,
    pub(crate) kafka: String,
}

impl Shop {
    pub(crate) fn start() -> Shop {
        Shop::on(Server::start(&KAFKA))
    }

    pub(crate) fn on(mut server: Server) -> Shop {
        let kafka = server.kafka_address();
        Shop { api: Api::new(&server.address), producer: Producer::connect(&kafka), kafka, server }
    }

    /// Creates a campaign with 100 coupons on the topic `requests`, unless the settings say otherwise.
    pub(crate) fn create(&self, id: &str, settings: &Value) {
        let mut campaign = json!({"id": id, "stock": 100, "intake_topic": "requests"});
        campaign.as_object_mut().unwrap().extend(settings.as_object().unwrap().clone());
        self.api.post("/v1/campaigns", &campaign).expect_status(201);
    }

    /// Waits until the campaign has read its topic to the end. Returns its intake status.
    pub(crate) fn drain(&self, id: &str) -> Value {
        wait_until("the topic is read", || {
            let status = self.api.get(&format!("/v1/campaigns/{id}")).json()["intake"].take();
            (status["lag"] == 0).then_some(status)
        })
    }

    pub(crate) fn status(&self, id: &str) -> Value {
        self.api.get(&format!("/v1/campaigns/{id}")).expect_status(200)["intake"].take()
    }

    /// Whether the checks have a critical finding about the topic.
    pub(crate) fn is_failing(&self, id: &str) -> bool {
        check(&self.server, id, Kind::Intake).is_object()
    }

    pub(crate) fn winners(&self, id: &str) -> Vec<String> {
        let page = self.api.get(&format!("/v1/campaigns/{id}/coupons?limit=1000")).expect_status(200);
        page["coupons"]
            .as_array()
            .unwrap()
            .iter()
            .map(|coupon| coupon["user"].as_str().unwrap().into())
            .collect()
    }

    pub(crate) fn change(&self, id: &str, settings: &Value, status: u16) -> Value {
        self.api.post(&format!("/v1/campaigns/{id}/change"), settings).expect_status(status)
    }
}
