//! The routes with which staff correct a campaign that runs.

use dibs_api::{
    brakes::{Part, Recall, Reduce},
    campaigns::Campaign,
};

use super::POST;
use crate::{
    caller::access::{Access::Key, OPERATE},
    route::{Route, write},
    staff::running::brakes,
    wire::problem::ProblemType::{Closed, DrawPending, NoEffect},
};

/// The routes of the emergency controls.
pub(super) fn routes() -> impl Iterator<Item = Route> {
    let of_coupons =
        [
            write(Key(OPERATE), POST, "/v1/campaigns/{id}/redemptions/stop", brakes::stop_redemptions).named(
                "campaigns",
                "stopRedemptions",
                "Reject redemptions until they are resumed. Claims go on",
            ),
            write(Key(OPERATE), POST, "/v1/campaigns/{id}/redemptions/resume", brakes::resume_redemptions)
                .named("campaigns", "resumeRedemptions", "Accept redemptions again"),
            write(Key(OPERATE), POST, "/v1/campaigns/{id}/recall", brakes::recall)
                .named(
                    "campaigns",
                    "recall",
                    "Close a campaign, and cancel all its unused coupons and reservations",
                )
                .note("Points of sale (POS) reject them at once. Rows and events follow, and `recall.pending` counts down.")
                .body::<Recall>()
                .problems(&[DrawPending]),
        ];
    let of_claims = [
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/parts/pause", brakes::pause_part)
            .named("campaigns", "pausePart", "Pause one store or one round")
            .body::<Part>(),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/parts/resume", brakes::resume_part)
            .named("campaigns", "resumePart", "Resume a paused store or round")
            .body::<Part>(),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/parts/close", brakes::close_part)
            .named("campaigns", "closePart", "End one store or one round permanently. Its coupons stay")
            .body::<Part>(),
        write(Key(OPERATE), POST, "/v1/campaigns/{id}/reduce", brakes::reduce)
            .named("campaigns", "reduce", "Take free units out of the stock")
            .note("It needs an `Idempotency-Key`, except in a dry run.")
            .body::<Reduce>(),
    ];
    let all = of_coupons.into_iter().chain(of_claims.map(|route| route.problems(&[Closed, DrawPending])));
    all.map(|route| route.answers::<Campaign>().with_revision().appends_command().problems(&[NoEffect]))
}
