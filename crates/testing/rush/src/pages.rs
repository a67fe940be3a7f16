//! The open event pages of the users. Beside the attempts, a browser loads the page with its files, polls the
//! status of the campaign at the intervals of `dibs.js`, and asks for the result of its own user.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use dibs_outbound::encode_segment;

use crate::client::HttpClient;
use crate::config::RushConfig;
use crate::state::{Rush, STOP_CHECK_INTERVAL, answer};
use crate::tally::{Tally, lock};

/// What a browser loads with the page.
pub(crate) const FILES: [&str; 10] = [
    "dibs-page.css",
    "dibs-button.css",
    "dibs-button.js",
    "dibs-client.js",
    "dibs-schedule.js",
    "dibs-scenes.js",
    "dibs-view.js",
    "dibs-visitor.js",
    "dibs-words.js",
    "dibs-icon.svg",
];
/// Average time from a refused attempt to the next look at the status.
const AFTER_PRESS: Duration = Duration::from_secs(3);
/// Interval at which a page without a response to its attempt is looked at again. It sends nothing meanwhile.
const PRESSING: Duration = Duration::from_secs(1);

/// What the page of one user asks for.
pub(crate) struct Paths {
    pub(crate) page: String,
    pub(crate) status: String,
    /// The user's own result.
    pub(crate) own: String,
}

impl Paths {
    pub(crate) fn new(config: &RushConfig, user: u32) -> Paths {
        let campaign = encode_segment(config.campaign.as_str());
        Paths {
            page: format!("/e/{campaign}"),
            status: format!("/v1/campaigns/{campaign}/status"),
            own: format!("/v1/campaigns/{campaign}/claims/{}", encode_segment(&config.user(user))),
        }
    }
}

/// Sends a request of a page with these header lines, and counts it. Returns the time of its response, if
/// there is one.
pub(crate) async fn get(
    client: &mut HttpClient,
    tally: &Mutex<Tally>,
    path: &str,
    headers: &str,
) -> Option<Instant> {
    let request = client.target().head("GET", path) + headers + "\r\n";
    let sent = Instant::now();
    let status = client.send(request.as_bytes()).await.ok().map(|reply| reply.status);
    let pages = &mut lock(tally).pages;
    pages.record(sent.elapsed());
    // A user without a coupon gets 404.
    let is_expected = status == Some(200) || (status == Some(404) && path.contains("/claims/"));
    pages.failed += u64::from(!is_expected);
    status.map(|_| Instant::now())
}

/// The open pages of some users. They share a connection.
pub(crate) struct Pages {
    rush: Arc<Rush>,
    tally: Arc<Mutex<Tally>>,
    client: HttpClient,
    rng: fastrand::Rng,
    /// What the pages do next, and when.
    due: BinaryHeap<Reverse<(Instant, u32, Step)>>,
}

/// What a page does next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// Loads the page.
    Load,
    /// Looks at the status of the campaign.
    Look,
    /// Asks for the place in the line. Then the user leaves.
    AskForNumber,
}

impl Pages {
    /// `number` is that of the connection. Its users open their pages at random times before the opening.
    pub(crate) fn new(rush: Arc<Rush>, tally: Arc<Mutex<Tally>>, number: usize) -> Pages {
        let mut rng = fastrand::Rng::with_seed(rush.config.seed ^ !(number as u64));
        let schedule = &rush.schedule;
        let until_opening = schedule.opening.saturating_duration_since(schedule.start);
        let users = (number..rush.config.users as usize).step_by(rush.config.connections);
        let due = users
            .map(|user| Reverse((schedule.start + until_opening.mul_f64(rng.f64()), user as u32, Step::Load)))
            .collect();
        Pages { client: HttpClient::new(rush.config.customers_at(number)), rush, tally, rng, due }
    }

    /// Runs until every user has a coupon, or has given up.
    pub(crate) async fn run(mut self) {
        while let Some(Reverse((due, user, step))) = self.due.pop() {
            while !self.rush.is_stopped() && Instant::now() < due {
                let left = due.saturating_duration_since(Instant::now());
                tokio::time::sleep(left.min(STOP_CHECK_INTERVAL)).await;
            }
            if self.rush.is_stopped() {
                return;
            }
            if let Some((pause, next)) = self.act(user, step).await {
                self.due.push(Reverse((Instant::now() + pause, user, next)));
            }
        }
    }

    /// Does a step. Returns the next one, and the pause before it.
    async fn act(&mut self, user: u32, step: Step) -> Option<(Duration, Step)> {
        let Paths { page, status, own } = Paths::new(&self.rush.config, user);
        let is_open = Instant::now() >= self.rush.schedule.opening;

        match step {
            Step::Load => {
                self.get(user, &page).await;
                for file in FILES {
                    self.get(user, &format!("/{file}")).await;
                }
                lock(&self.tally).pages.opened += 1;
                self.poll(user, &status).await;
                self.ask_for_user(user, &own).await;
            }
            Step::Look if is_open => match self.rush.answer_of(user) {
                // The attempt is on its way, or the rush ends without it.
                0 => return self.rush.is_pressing().then_some((PRESSING, Step::Look)),
                answers if answers & answer::WON != 0 => return None,
                _ => {
                    self.poll(user, &status).await;
                    return Some((Duration::from_secs_f64(self.rng.f64() * 27.0 + 3.0), Step::AskForNumber));
                }
            },
            Step::Look => self.poll(user, &status).await,
            Step::AskForNumber => {
                self.ask_for_user(user, &own).await;
                return None;
            }
        }

        let opens_in = self.rush.schedule.opening.saturating_duration_since(Instant::now());
        Some((next_look(opens_in, self.rng.f64() + 0.5), Step::Look))
    }

    async fn poll(&mut self, user: u32, path: &str) {
        self.get(user, path).await;
        lock(&self.tally).pages.polls += 1;
    }

    async fn ask_for_user(&mut self, user: u32, path: &str) {
        self.get(user, path).await;
        lock(&self.tally).pages.own_results += 1;
    }

    async fn get(&mut self, user: u32, path: &str) {
        get(&mut self.client, &self.tally, path, &self.rush.config.identify(user)).await;
    }
}

/// Returns the time until the next look at the status, as `dibs.js` plans it. `random` is 0.5 to 1.5. At the
/// opening, the button turns on without a request, and everybody claims.
fn next_look(opens_in: Duration, random: f64) -> Duration {
    let interval = (opens_in / 2).clamp(Duration::from_secs(20), Duration::from_secs(300));
    let pause = interval.mul_f64(random);
    if pause < opens_in { pause } else { opens_in + AFTER_PRESS.mul_f64(random) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_look_seldom_before_the_opening_and_not_at_it() {
        let seconds = Duration::from_secs;
        assert_eq!(next_look(seconds(3_600), 1.0), seconds(300));
        assert_eq!(next_look(seconds(200), 1.5), seconds(150));
        assert_eq!(next_look(seconds(20), 1.0), seconds(23));
        assert_eq!(next_look(Duration::ZERO, 1.0), seconds(3));
    }
}
