//! The shop's own code. `counting`, `coupons` and `checkout` answer customers, and the others listen to a
//! topic.
//!
//! A message can arrive twice, because its offset is committed after its transaction. So each listener
//! recognises what it has done before, in the same transaction as its work.

pub(crate) mod checkout;
pub(crate) mod counting;
pub(crate) mod coupons;
mod notifier;
mod orders;
mod payments;
mod points;
mod shipping;
mod statistics;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use dibs_sql::DatabaseUrl;
use serde::Deserialize;
use serde_json::Value;

use crate::clients::{
    database::Database,
    kafka::{Consumer, Message},
};

const RETRY: Duration = Duration::from_millis(200);
/// One in so many messages is delivered twice on purpose, so that the tally tests the deduplication.
const DUPLICATE_EVERY: i64 = 10;

/// A consumer group with one member.
#[derive(Clone, Copy)]
pub(crate) struct Service {
    pub(crate) name: &'static str,
    topic: &'static str,
    /// Runs in a transaction. Returns the reply, if the message is the command of a saga.
    handle: fn(&mut Database, &Message) -> anyhow::Result<Option<Value>>,
}

pub(crate) const ALL: [Service; 6] = [
    Service { name: "notifier", topic: "dibs.coupons", handle: notifier::handle },
    Service { name: "statistics", topic: "dibs.coupons", handle: statistics::handle },
    Service { name: "orders", topic: "orders.outcomes", handle: orders::handle },
    Service { name: "payments", topic: "payments.commands", handle: payments::handle },
    Service { name: "shipping", topic: "shipping.commands", handle: shipping::handle },
    Service { name: "points", topic: "outbox.event.review", handle: points::handle },
];

/// What a saga asks of a service.
#[derive(Deserialize)]
struct Command {
    /// The same for each retry of a step, and for its compensation.
    key: String,
    direction: Direction,
    input: checkout::Order,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Direction {
    Execute,
    Compensate,
}

/// How often a service has handled each event, by its type and id. Only the story reads this.
pub(crate) type Handled = Arc<Mutex<BTreeMap<(String, String), usize>>>;

impl Service {
    /// Listens until the program ends. A service that `loses_writes` rolls each transaction back.
    pub(crate) fn start(self, broker: String, database: DatabaseUrl, loses_writes: bool) -> Handled {
        let handled = Handled::default();
        let shared = handled.clone();
        thread::spawn(move || {
            loop {
                // After an outage of the broker or the database, it continues at the committed offset.
                let Err(_) = self.listen(&broker, &database, loses_writes, &shared);
                thread::sleep(RETRY);
            }
        });
        handled
    }

    fn listen(
        self,
        broker: &str,
        database: &DatabaseUrl,
        loses_writes: bool,
        handled: &Handled,
    ) -> anyhow::Result<!> {
        let mut db = Database::open(database)?;
        let mut consumer = Consumer::join(broker, self.name, self.topic)?;
        loop {
            let messages = consumer.poll()?;
            for message in &messages {
                if message.offset % DUPLICATE_EVERY == 0 {
                    // Its error comes again below.
                    let _ = self.deliver(&mut db, message, loses_writes, handled);
                }

                match self.deliver(&mut db, message, loses_writes, handled) {
                    Ok(Some(reply)) => consumer.reply(message, &reply)?,
                    Ok(None) => {}
                    // No retry can repair it, and the messages behind it must not wait.
                    Err(error) if error.is::<serde_json::Error>() => {
                        consumer.dead_letter(message, &error.to_string())?
                    }
                    Err(error) => return Err(error),
                }
            }
            messages.last().map_or(Ok(()), |last| consumer.commit(last))?;
        }
    }

    /// Handles a message in one transaction. Returns the reply, if it is the command of a saga.
    fn deliver(
        self,
        db: &mut Database,
        message: &Message,
        loses_writes: bool,
        handled: &Handled,
    ) -> anyhow::Result<Option<Value>> {
        db.begin()?;
        let result = (self.handle)(db, message);
        if result.is_ok() && !loses_writes {
            db.commit()?
        } else {
            db.roll_back()?
        }

        if let Ok(None) = result {
            let event = (message.header("ce_type").into(), message.header("id").into());
            *handled.lock().expect("no holder panics").entry(event).or_default() += 1;
        }
        result
    }
}
