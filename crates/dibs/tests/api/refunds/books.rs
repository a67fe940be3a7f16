//! Keeps the payments of a shop that does only what the guide says. It gets its provider's notices in every
//! sequence, while staff cancel, recall, replace and transfer, and sagas fail.
//!
//! In the end, each payment has its ticket, or exactly one refund. `SEED=7` repeats one history.

use std::collections::BTreeSet;

use fastrand::Rng;
use serde_json::{Value, json};

use crate::support::{
    http::Response,
    saga_shop::{EVENTS, Shop},
    staff::grant,
};

const FULL_COUNT: u32 = 40;
const STEPS: usize = 150;
const DEFINITION: &str = r#"
[saga.seat]
reply.success.field = "ok"
failed.coupon = "cancel"
step = [{ name = "assign", command = "seats", compensate = false, timeout = "30d" }]
"#;

/// A win as the shop has stored it with an order, or as staff see it.
#[derive(Clone)]
struct Win {
    campaign: String,
    user: String,
    rank: Value,
}

impl Win {
    fn path(&self) -> String {
        format!("/v1/campaigns/{}/claims/{}", self.campaign, self.user)
    }
}

/// One charge of the provider. Its index is its id.
struct Payment {
    win: Win,
    /// How often the money was given back. The provider's idempotency key is left out, so that it hides
    /// nothing.
    refunds: u32,
}

struct History {
    rng: Rng,
    shop: Shop,
    campaign: String,
    wins: Vec<Win>,
    payments: Vec<Payment>,
}

fn problem_of(response: &Response) -> String {
    response.json()["type"].as_str().unwrap_or_default().trim_start_matches("urn:dibs:problem:").to_owned()
}

impl History {
    fn open_campaign(&mut self) {
        self.campaign = format!("sale-{}", self.rng.u32(..));
        let campaign = json!({"id": self.campaign, "stock": 1_000, "hold_seconds": 600});
        self.shop.api.post("/v1/campaigns", &campaign).expect_status(201);
    }

    fn reserve(&mut self) {
        let user = format!("u{}", self.rng.u32(..));
        let rank = self.shop.api.claim(&self.campaign, &user).expect_status(201)["rank"].take();
        self.wins.push(Win { campaign: self.campaign.clone(), user, rank });
    }

    fn send(&self, win: &Win, action: &str, payment: Option<usize>) -> Response {
        let order = payment.map(|id| format!("pay-{id}"));
        self.shop.api.post(&format!("{}/{action}", win.path()), &json!({"rank": win.rank, "order": order}))
    }

    /// The provider says that a payment has succeeded. It repeats the notice after a 5xx, and at any time.
    fn notice_paid(&mut self, id: usize) {
        let win = self.payments[id].win.clone();
        match &*problem_of(&self.send(&win, "confirm", Some(id))) {
            "" | "refunded" | "replaced" | "cancellation_pending" => {}
            "already_confirmed" | "expired" | "coupon_expired" | "recalled" | "no_such_win" => {
                self.payments[id].refunds += 1;
                self.send(&win, "cancel", Some(id));
            }
            other => panic!("the guide does not know {other}"),
        }
    }

    /// The shop's own refund button, for a ticket that its page shows as valid.
    fn press_refund(&mut self, id: usize) {
        let Some(win) = self.find_ticket(id) else { return };
        self.send(&win, "cancel", Some(id)).expect_status(200);
        self.payments[id].refunds += 1;
    }

    /// The valid ticket of a payment, whoever has it now.
    fn find_ticket(&self, id: usize) -> Option<Win> {
        let campaign = &self.payments[id].win.campaign;
        let page = self
            .shop
            .api
            .get(&format!("/v1/campaigns/{campaign}/winners?limit=1000&state=unused"))
            .expect_status(200);
        let mut tickets = page["winners"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|win| win["confirming_order"] == format!("pay-{id}"));
        let ticket = tickets.next()?;
        assert!(tickets.next().is_none());
        Some(Win {
            campaign: campaign.clone(),
            user: ticket["user"].as_str().unwrap().into(),
            rank: ticket["rank"].clone(),
        })
    }

    /// What staff or a saga do to a win. It may be rejected.
    fn change_win(&mut self, win: Win) {
        let api = &self.shop.api;
        match self.rng.u8(..10) {
            0..3 => {
                if let Some(code) = api.get(&win.path()).json()["code"].as_str() {
                    api.post(&format!("/v1/coupons/{code}/cancel"), &json!({}));
                }
            }
            3..7 => {
                let user = if self.rng.bool() { win.user } else { format!("friend-of-{}", win.user) };
                let granted = grant(api, &win.campaign, &user, &json!({"replaces_rank": win.rank}));
                if granted.status == 200 {
                    self.wins.push(Win {
                        campaign: win.campaign,
                        user,
                        rank: granted.json()["coupon"]["rank"].take(),
                    });
                }
            }
            7..9 => {
                let input = json!({"campaign": win.campaign, "user": win.user, "rank": win.rank});
                api.post("/v1/sagas/seat", &input).expect_status(201);
                self.shop.settle();
                if let Some(command) = self.shop.commands("seats").last() {
                    self.shop.reply(command, &json!({"refused": "no seat"}));
                }
                self.shop.settle();
            }
            _ => {
                api.post(
                    &format!("/v1/campaigns/{}/recall", self.campaign),
                    &json!({"recall_reason": "rain"}),
                )
                .expect_status(200);
                // The page of the refund button follows the recall.
                self.shop.settle();
                self.open_campaign();
            }
        }
    }

    fn step(mut self) -> History {
        let Some(win) = self.rng.choice(self.wins.iter().rev().take(4)).cloned() else {
            self.reserve();
            return self;
        };
        let payment = self.rng.choice((0..self.payments.len()).rev().take(5));

        match (self.rng.u8(..40), payment) {
            (0..10, _) => self.payments.push(Payment { win, refunds: 0 }),
            (10..22, Some(id)) => self.notice_paid(id),
            // The late notice of a declined card.
            (22..24, _) => drop(self.send(&win, "cancel", None)),
            (24..26, Some(id)) => self.press_refund(id),
            (26..33, _) => self.change_win(win),
            (33, _) => self.shop.api.advance(601),
            (34, _) if self.rng.u8(..3) == 0 => self.shop = self.shop.crash_and_restart(DEFINITION),
            _ => self.reserve(),
        }
        self
    }

    /// The listener refunds what the events ask for, and skips an event that it knows.
    fn follow_events(&mut self) {
        self.shop.settle();
        let mut known = BTreeSet::new();
        for event in self.shop.values(EVENTS) {
            if event["refund_due"] == true && known.insert(format!("{} {}", event["campaign"], event["rank"]))
            {
                let id: usize = event["order"].as_str().unwrap().trim_start_matches("pay-").parse().unwrap();
                self.payments[id].refunds += 1;
            }
        }
    }
}

#[test]
fn each_payment_ends_with_its_ticket_or_with_exactly_one_refund() {
    for seed in dibs_cases::seeds(FULL_COUNT) {
        println!("SEED={seed}");
        let shop = if seed % 2 == 0 { Shop::start_with_table(DEFINITION) } else { Shop::start(DEFINITION) };
        let mut history = History {
            rng: Rng::with_seed(seed),
            shop,
            campaign: String::new(),
            wins: Vec::new(),
            payments: Vec::new(),
        };
        history.open_campaign();
        history = (0..STEPS).fold(history, |history, _| history.step());

        history.shop.settle();
        for id in 0..history.payments.len() {
            history.notice_paid(id);
        }
        history.follow_events();
        for (id, payment) in history.payments.iter().enumerate() {
            let tickets = u32::from(history.find_ticket(id).is_some());
            assert_eq!(
                tickets + payment.refunds,
                1,
                "pay-{id} of {} has {tickets} tickets",
                payment.win.path()
            );
        }
    }
}
