//! A broken service costs nobody an order, and is reported.

use serde_json::json;

use super::services::{Fault, services, work_until_idle};
use crate::support::{
    checks::{Kind, see},
    saga_shop::{Shop, documented_definition},
};

#[test]
fn orders_wait_through_a_long_outage_as_one_finding() {
    let shop = Shop::start(&documented_definition("saga.md"));
    let mut services = services();
    services[0].fault = Some(Fault::Errors);
    shop.sell("mug", &["kim", "lee", "park", "choi", "jung", "kang"]);
    for seconds in [2, 203, 8 * 3_600] {
        work_until_idle(&shop, &mut services);
        shop.api.advance(seconds);
    }

    let seen = see(&shop.server, Kind::SagaTimeouts).saying("6 in payments.commands since");
    let findings = shop.api.get("/v1/health?findings=true").expect_status(200)["findings"].take();
    assert_eq!(findings.as_array().unwrap().iter().filter(|found| found["severity"] != "info").count(), 1);
    shop.server.wait_for_log("saga commands to payments.commands time out or fail");

    // The service is back, and has lost all that was sent meanwhile.
    services[0].fault = Some(Fault::Bug);
    work_until_idle(&shop, &mut services);
    services[0].fault = None;
    for _ in 0..10 {
        shop.api.advance(30);
        work_until_idle(&shop, &mut services);
    }
    assert_eq!(shop.api.get("/v1/sagas?state=completed").expect_status(200)["matching"], 6);
    seen.ends(&shop.server);
    shop.server.wait_for_log("no saga waits for a failing command to payments.commands");
}

#[test]
fn an_order_that_always_fails_hides_no_outage_from_the_log() {
    let shop = Shop::start(&documented_definition("saga.md"));
    shop.sell("mug", &["kim"]);
    shop.api.advance(31);
    shop.server.wait_for_log("commands=1");

    let buyers = Vec::from_iter((0..10).map(|buyer| format!("buyer-{buyer}")));
    shop.sell("cup", &Vec::from_iter(buyers.iter().map(String::as_str)));
    shop.api.advance(31);
    shop.server.wait_for_log("commands=11");

    let commands = shop.commands("payments.commands");
    let is_of_first = |id: &[u8]| commands[0].0.split_last().unwrap().1 == id.split_last().unwrap().1;
    commands.iter().filter(|(id, _)| !is_of_first(id)).for_each(|command| shop.reply_paid(command));
    shop.server.wait_for_log("most saga commands to payments.commands have gone on");
}

#[test]
fn a_saga_that_uses_up_its_retries_is_reported_for_a_day() {
    let step = "name = 'ship', command = 'parcels', compensate = 'parcels', retries = 0, reply.success.field = 'status'";
    let shop = Shop::start(&format!("[saga.gift]\nstep = [{{ {step} }}]"));
    shop.api.post_with_key("/v1/sagas/gift", "1", &json!({})).expect_status(201);
    shop.api.advance(31);
    assert_eq!(shop.values("parcels")[1]["cause"], json!({"type": "retries", "step": "ship"}));
    shop.reply_paid(&shop.commands("parcels")[1]);

    let seen = see(&shop.server, Kind::SagasGaveUp).saying("gift:1 at ship (no reply in time)");
    shop.server.wait_for_log("sagas have used up their retries");
    shop.api.advance(86_400);
    seen.ends(&shop.server);
}
