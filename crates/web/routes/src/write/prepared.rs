//! What a handler of a write returns, and what its effect answers.

use std::sync::{Arc, Mutex};

use axum::response::{IntoResponse, Response};
use dibs_api::{
    findings::Finding,
    journal::{self as api, Trial},
    plan::{CampaignPlan, PlanStatement},
    quantities::ChangePreview,
};
use dibs_flow::{Difference, Work};
use futures_util::future::BoxFuture;
use hyper::{
    StatusCode,
    header::{self, HeaderValue},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;

use super::Handler;
use crate::wire::{
    problem::Problem,
    response::{add_member, json_response, to_json},
};

/// Largest value before or after a change that the journal keeps, in bytes of JSON.
const VALUE_BYTES: usize = 8 * 1024;

type Step = BoxFuture<'static, Result<Done, Problem>>;

/// Whether the retry of an interrupted write carries it out again.
#[derive(Clone, Copy)]
pub(super) enum Repeat {
    Always,
    /// The effect sets a state, which a later write may have changed.
    UnlessOvertaken,
    Never,
}

/// The definition that results from a write, in plain terms.
pub(crate) struct Outline {
    /// Gets the total of the write's preview, if there is one.
    pub(crate) compute: Box<dyn FnOnce(Option<u64>) -> CampaignPlan + Send>,
    /// Whether a caller who skips the dry run must see it too.
    pub(crate) is_urgent: bool,
    /// The journal records these names.
    pub(crate) accepted_hazards: Vec<String>,
}

impl Outline {
    pub(crate) fn with_term(self, term: PlanStatement) -> Outline {
        self.map(|plan| plan.terms.push(term))
    }

    pub(crate) fn with_edits(self, edits: Vec<dibs_api::journal::Difference>) -> Outline {
        self.map(|plan| plan.edits = edits)
    }

    /// Adds a mistake that the response to a real write shows too.
    pub(crate) fn with_mistake(self, mistake: Finding) -> Outline {
        Outline { is_urgent: true, ..self.map(|plan| plan.mistakes.push(mistake)) }
    }

    fn map(self, edit: impl FnOnce(&mut CampaignPlan) + Send + Sync + 'static) -> Outline {
        let compute = move |total| {
            let mut plan = (self.compute)(total);
            edit(&mut plan);
            plan
        };
        Outline { compute: Box::new(compute), ..self }
    }
}

/// A checked write. Nothing has happened yet, and only one of its two steps will run.
pub(crate) struct PreparedWrite {
    pub(super) work: Work,
    pub(super) trial: Step,
    pub(super) effect: Step,
    pub(super) is_dry_run: bool,
    pub(super) is_idle: bool,
    pub(super) repeat: Repeat,
    pub(super) keeps_answer: bool,
    pub(super) replan: Option<Handler>,
}

impl PreparedWrite {
    /// `trial` changes nothing, and gives the rejection that `effect` would give now, or a response of the
    /// same shape.
    pub(crate) fn new(
        work: Work,
        trial: impl Future<Output = Result<Done, Problem>> + Send + 'static,
        effect: impl Future<Output = Result<Done, Problem>> + Send + 'static,
    ) -> PreparedWrite {
        PreparedWrite {
            work,
            trial: Box::pin(trial),
            effect: Box::pin(effect),
            is_dry_run: false,
            is_idle: false,
            repeat: Repeat::UnlessOvertaken,
            keeps_answer: true,
            replan: None,
        }
    }

    /// A write whose dry run has nothing more to check.
    pub(crate) fn checked(
        work: Work,
        preview: Done,
        effect: impl Future<Output = Result<Done, Problem>> + Send + 'static,
    ) -> PreparedWrite {
        PreparedWrite::new(work, async { Ok(preview) }, effect)
    }

    /// A write that has nothing to change.
    pub(crate) fn idle(work: Work, answer: Done) -> PreparedWrite {
        PreparedWrite {
            is_idle: true,
            ..PreparedWrite::checked(work, answer.clone(), async { Ok(answer.changed(false)) })
        }
    }

    /// Adds an outline to the response. Only the step that shows it computes it.
    pub(crate) fn with_outline(mut self, outline: Outline) -> PreparedWrite {
        let Outline { compute, is_urgent, accepted_hazards } = outline;
        self.work.accepted_hazards = accepted_hazards;

        let compute = Arc::new(Mutex::new(Some(compute)));
        let with_plan = |step: Step| -> Step {
            let compute = compute.clone();
            Box::pin(async move {
                let done = step.await?;
                let compute = compute.lock().expect("taking does not panic").take();
                let plan = compute.expect("only one step runs")(done.previewed_total);
                Ok(done.with_field("plan", &plan))
            })
        };
        let effect = if is_urgent { with_plan(self.effect) } else { self.effect };
        PreparedWrite { trial: with_plan(self.trial), effect, ..self }
    }

    /// For an effect that goes on after its command. `answer` waits for its end.
    pub(crate) fn answered_by(
        self,
        answer: impl Future<Output = Result<Done, Problem>> + Send + 'static,
    ) -> PreparedWrite {
        let effect = self.effect;
        let effect = async move {
            effect.await?;
            answer.await
        };
        PreparedWrite { effect: Box::pin(effect), ..self }
    }

    /// For routes that have their own parameter for a dry run. Their response has no field `trial`.
    pub(crate) fn only_tried_if(self, is_dry_run: bool) -> PreparedWrite {
        PreparedWrite { is_dry_run, ..self }
    }

    /// For a response that names a customer, or will be out of date. A retry is checked again, so its effect
    /// must be safe to repeat.
    pub(crate) fn forget_answer(self) -> PreparedWrite {
        PreparedWrite { keeps_answer: false, ..self.safe_to_repeat() }
    }

    /// For an effect that the log refuses to have twice. Any other is repeated after a crash only if nothing
    /// came after it.
    pub(crate) fn safe_to_repeat(self) -> PreparedWrite {
        PreparedWrite { repeat: Repeat::Always, ..self }
    }

    /// For an effect that is right only at the revision of its plan. If it fails with `changed_meanwhile`,
    /// `handler` plans it again.
    pub(crate) fn replanned_by(self, handler: Handler) -> PreparedWrite {
        PreparedWrite { replan: Some(handler), ..self }
    }

    /// For an effect that goes on from where things are, so that a second try would do more than was asked.
    pub(crate) fn only_once(self) -> PreparedWrite {
        PreparedWrite { repeat: Repeat::Never, ..self }
    }
}

/// The response of a write.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Done {
    status: u16,
    body: String,
    revision: Option<u64>,
    /// Whether it can name a customer. An erasure ends its repetitions.
    #[serde(default)]
    pub(super) is_personal: bool,
    /// The number of things that it has concerned, if only the effect knows it.
    #[serde(skip)]
    pub(super) count: Option<u64>,
    /// The campaign's total in the preview of a dry run.
    #[serde(skip)]
    pub(super) previewed_total: Option<u64>,
    #[serde(skip)]
    pub(super) is_changed: bool,
    #[serde(skip)]
    turn: Option<Arc<OwnedSemaphorePermit>>,
}

impl Done {
    pub(crate) fn new(body: impl Serialize) -> Done {
        Done::of_json(to_json(&body))
    }

    pub(crate) fn of_json(body: Vec<u8>) -> Done {
        let body = String::from_utf8(body).expect("JSON is UTF-8");
        Done {
            status: StatusCode::OK.as_u16(),
            body,
            revision: None,
            is_personal: false,
            count: None,
            previewed_total: None,
            is_changed: true,
            turn: None,
        }
    }

    pub(super) fn with_preview(self, preview: &ChangePreview) -> Done {
        let previewed_total = preview.total.after.as_ref().and_then(|row| row.counts.quantity);
        Done { previewed_total, ..self.with_field("preview", preview) }
    }

    pub(super) fn with_field(self, name: &str, value: &impl Serialize) -> Done {
        let mut body = self.body.into_bytes();
        add_member(&mut body, name, &json!(value));
        Done { body: String::from_utf8(body).expect("JSON is UTF-8"), ..self }
    }

    pub(crate) fn status(self, status: StatusCode) -> Done {
        Done { status: status.as_u16(), ..self }
    }

    /// Marks a response that can name a customer.
    pub(crate) fn personal(self) -> Done {
        Done { is_personal: true, ..self }
    }

    /// For a large response. The turn ends when it is sent, or when its caller has stopped reading.
    pub(crate) fn sent_in(self, turn: OwnedSemaphorePermit) -> Done {
        Done { turn: Some(Arc::new(turn)), ..self }
    }

    /// Gives the response an `ETag`.
    pub(crate) fn revision(self, revision: u64) -> Done {
        Done { revision: Some(revision), ..self }
    }

    /// A write that has concerned nothing has changed nothing.
    pub(crate) fn count(self, count: u64) -> Done {
        Done { count: Some(count), is_changed: count > 0, ..self }
    }

    /// Adds what the write would do. A retry would do nothing.
    pub(super) fn into_dry_run(self, mut work: Work, is_retry: bool) -> Done {
        work.count = self.count.or(work.count);
        if is_retry {
            work.count = work.count.and(Some(0));
            work.people = work.people.and(Some(0));
            work.changes.clear();
        }

        let mut body = self.body.into_bytes();
        add_member(&mut body, "trial", &json!(shown_work(work)));
        Done { revision: self.revision, ..Done::of_json(body) }
    }

    pub(crate) fn changed(self, is_changed: bool) -> Done {
        Done { is_changed, ..self }
    }
}

impl IntoResponse for Done {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).expect("it was a status");
        if let Some(turn) = self.turn {
            let body = crate::chunked_body::send(turn, move |out| out.write_all(self.body.as_bytes()));
            return (status, [(header::CONTENT_TYPE, "application/json")], body).into_response();
        }
        (self.revision.map(etag), json_response(status, self.body.into())).into_response()
    }
}

/// The header that names a revision.
pub(crate) fn etag(revision: u64) -> [(header::HeaderName, HeaderValue); 1] {
    [(header::ETAG, format!("\"{revision}\"").try_into().expect("digits and quotes"))]
}

/// Work with nothing but its name, and its campaign if it has one.
pub(crate) fn work(action: &str, campaign: Option<&str>) -> Work {
    Work { action: action.into(), campaign: campaign.map(str::to_owned), ..Work::default() }
}

/// A field before and after a write.
pub(crate) fn difference(field: &str, from: impl Into<Value>, to: impl Into<Value>) -> Difference {
    Difference { field: field.into(), from: from.into(), to: to.into() }
}

/// Replaces each long value by its size, for the journal. A dry run shows the whole values.
pub(super) fn shortened(mut work: Work) -> Work {
    for value in work.changes.iter_mut().flat_map(|change| [&mut change.from, &mut change.to]) {
        let bytes = value.to_string().len();
        if bytes > VALUE_BYTES {
            *value = json!({ "omitted_bytes": bytes });
        }
    }
    work
}

/// Work as the API shows it. The journal stores a format of its own.
pub(crate) fn shown_work(work: Work) -> Trial {
    let Work {
        action,
        campaign,
        subject,
        count,
        people,
        is_use_unknown,
        not_found,
        sagas,
        refunds,
        changes,
        accepted_hazards,
    } = work;
    let changes =
        changes.into_iter().map(|Difference { field, from, to }| api::Difference { field, from, to });
    let use_unknown = is_use_unknown.then_some(true);
    Trial {
        action,
        campaign,
        subject,
        count,
        people,
        use_unknown,
        not_found,
        sagas,
        refunds,
        changes: changes.collect(),
        accepted_hazards,
    }
}
