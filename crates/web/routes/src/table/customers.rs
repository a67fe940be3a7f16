//! The routes of customers, and of the checkout that takes their coupons.

use dibs_api::{
    availability::{Availability, AvailabilityRequest},
    batch::{BatchResults, ClaimBatch},
    campaigns::{CampaignStatus, Choices, LaterRound, Lean},
    claims::{CancelledClaim, ClaimOfUser, ClaimRequest, Confirm, Extend, WhichWin, Win},
    coupons::{AtStore, CancelCoupon, CouponScope, Coupons, Redeem, SymbolText, Symbols, Unredeem},
    live::Opening,
};

use super::{BY_CODE, GET, POST};
use crate::{
    caller::access::{
        ACT_FOR_USER,
        Access::{Always, Anyone, Key, User},
        CANCEL, READ, READ_USER, REDEEM,
    },
    customers::{self, batch, claims, entry, event_page, streams, symbols, wins},
    route::{
        Route,
        RouteKind::{Batch, Claim, Command, Free, Question},
        read, route, write,
    },
    shop::{checkout, coupons},
    wire::problem::ProblemType::{
        AdminKeyRequired, AlreadyConfirmed, AlreadyRedeemed, BackendOnly, CancellationPending, Cancelled,
        CheckoutInShop, Closed, CouponExpired, DrawPending, Expired, HoldLimit, InUse, KafkaFailed,
        LedgerUnavailable, LimitReached, NoClaim, NoEffect, NoSuchWin, NotCancellable, NotEligible, NotOpen,
        NotRedeemed, NotYetValid, Paused, Queued, Recalled, RedemptionsStopped, Refunded, Replaced, SoldOut,
        TooManyStreams, WinnerErased, WrongOrder, WrongStore,
    },
};

pub(super) fn routes() -> impl Iterator<Item = Route> {
    [pages(), claims(), checkout()].into_iter().flatten()
}

/// The public routes: the event page, and the data that it loads.
fn pages() -> Vec<Route> {
    vec![
        read(Anyone, "/v1/campaigns/{id}/status", event_page::status)
            .named("campaigns", "showStatus", "Show what everybody may know of a campaign, for event pages")
            .for_backend()
            .answers::<CampaignStatus>(),
        read(Anyone, "/v1/campaigns/{id}/choices", customers::choices::show)
            .named("campaigns", "listChoices", "List what customers can choose, and what is sold out in the open or the next round")
            .for_backend()
            .note("A parameter with the name of a choice, such as `?store=gangnam`, fixes that choice. Caches may keep the response for a second.")
            .query::<LaterRound>()
            .with_other_parameters("The names of the campaign's choices.")
            .answers::<Choices>(),
        route(Free, Always, GET, "/e/{id}", event_page::show),
        route(Free, Always, POST, "/e/{id}", event_page::press),
        read(Anyone, "/v1/campaigns/{id}/opening", customers::presses::opening)
            .named("campaigns", "showOpening", "Show the first moments of a campaign: who claimed when, and who won")
            .answers::<Opening>()
            .problems(&[KafkaFailed]),
        read(Anyone, "/v1/campaigns/{id}/events", streams::events)
            .named("campaigns", "watchCampaign", "Watch the progress of a campaign")
            .query::<Lean>()
            .sends("text/event-stream", "Server-sent events. Each `progress` event contains the campaign as JSON in `data`. The first event is sent at once, \
                 and the next ones after changes, at most four per second.")
            .problems(&[TooManyStreams]),
        route(Question, Anyone, POST, "/v1/symbols", symbols::make)
            .named("coupons", "makeSymbols", "Draw a string as a QR code and as a barcode")
            .body::<SymbolText>()
            .answers::<Symbols>(),
    ]
}

/// The routes that make a claim, and that show, confirm, extend or cancel its win.
fn claims() -> Vec<Route> {
    vec![
        route(Claim, claims::ACCESS, POST, claims::PATH, entry::routed)
            .named("claims", "claim", "Claim a coupon")
            .for_backend()
            .body::<ClaimRequest>()
            .answers::<ClaimOfUser>()
            .status(200, "The user already has this win. With `replayed`, an earlier attempt of this request has won it.")
            .status(201, "The claim has won. The win is stored durably before this response is sent. Two simultaneous attempts of a user, or a \
                 retry after a lost response, can both get 201 for the same coupon. Do not pay out for each 201: pay once for each \
                 `campaign` and `rank`, with a unique key in your database, or consume the event `issued`.")
            .status(202, "The user is on the waitlist.")
            .appends_command()
            .problems(&[BackendOnly, NotEligible, SoldOut, Cancelled, LimitReached, DrawPending, Closed, Paused, NotOpen]),
        // It lacks the tag `backend`, because only the Java library sends batches.
        route(Batch, Key(ACT_FOR_USER), POST, "/v1/claims", batch::claim_all)
            .named("claims", "claimBatch", "Send several claims in one request")
            .note("Each claim has its own key and result, and an invalid one does not affect the others. The body has at most 64 KiB.")
            .body::<ClaimBatch>()
            .answers::<BatchResults>(),
        route(Question, Key(ACT_FOR_USER), POST, "/v1/campaigns/{id}/availability", claims::availability::show)
            .named("claims", "showAvailability", "Show whether a user can claim now, what is left, and their wins that count")
            .for_backend()
            .note("It changes nothing, and reserves nothing.")
            .body::<AvailabilityRequest>()
            .answers::<Availability>(),
        read(User(READ_USER), "/v1/campaigns/{id}/claims/{user}", claims::show)
            .named("claims", "showClaim", "Show a user's latest win or place on the waitlist")
            .for_backend()
            .answers::<ClaimOfUser>()
            .problems(&[NoClaim]),
        route(Command, User(ACT_FOR_USER), POST, "/v1/campaigns/{id}/claims/{user}/confirm", wins::confirm)
            .named("claims", "confirm", "Confirm a win")
            .for_backend()
            .body::<Confirm>()
            .with_optional_body()
            .answers::<Win>()
            .appends_command()
            .problems(&[AdminKeyRequired, BackendOnly, NoSuchWin, Queued, Expired, CouponExpired, Recalled, AlreadyConfirmed, Refunded, Replaced, WinnerErased, CancellationPending]),
        route(Command, Key(ACT_FOR_USER), POST, "/v1/campaigns/{id}/claims/{user}/extend", wins::extend)
            .named("claims", "extend", "Give a reservation more time, for a slow payment")
            .for_backend()
            .body::<Extend>()
            .answers::<Win>()
            .appends_command()
            .problems(&[NoSuchWin, Queued, Expired, HoldLimit, CouponExpired, Recalled, CancellationPending]),
        route(Command, User(ACT_FOR_USER), POST, "/v1/campaigns/{id}/claims/{user}/cancel", wins::cancel)
            .named("claims", "cancel", "Cancel a win or a place on the waitlist")
            .for_backend()
            .body::<WhichWin>()
            .with_optional_body()
            .answers::<CancelledClaim>()
            .appends_command()
            .problems(&[AdminKeyRequired, BackendOnly, NoSuchWin, DrawPending, InUse, Replaced, Expired, NotCancellable, WrongOrder, WinnerErased, CancellationPending]),
        read(User(READ_USER), "/v1/users/{user}/coupons", coupons::of_user)
            .named("coupons", "couponsOfUser", "List a user's coupons of all campaigns")
            .for_backend()
            .query::<coupons::PageOfUser>()
            .answers::<Coupons>(),
    ]
}

/// The routes that act on a coupon by its code.
fn checkout() -> Vec<Route> {
    vec![
        read(Key(READ), "/v1/coupons/{code}", coupons::show)
            .named("coupons", "showCoupon", "Show a coupon")
            .for_backend()
            .query::<CouponScope>()
            .query::<AtStore>()
            .answers::<Win>()
            .problems(BY_CODE)
            .problems(&[WrongStore]),
        route(Command, Key(REDEEM), POST, "/v1/coupons/{code}/redeem", checkout::redeem)
            .named("coupons", "redeem", "Redeem a coupon. Each coupon can be redeemed once")
            .for_backend()
            .query::<CouponScope>()
            .query::<AtStore>()
            .body::<Redeem>()
            .answers::<Win>()
            .appends_command()
            .problems(BY_CODE)
            .problems(&[
                AlreadyRedeemed,
                NoSuchWin,
                NotRedeemed,
                SoldOut,
                CouponExpired,
                NotYetValid,
                RedemptionsStopped,
                Recalled,
                WrongStore,
                CancellationPending,
                CheckoutInShop,
                LedgerUnavailable,
            ]),
        write(Key(REDEEM), POST, "/v1/coupons/{code}/unredeem", checkout::unredeem)
            .named("coupons", "unredeem", "Undo the redemption of a coupon")
            .for_backend()
            .query::<CouponScope>()
            .body::<Unredeem>()
            .with_optional_body()
            .answers::<Win>()
            .appends_command()
            .problems(BY_CODE)
            .problems(&[NotRedeemed, NoSuchWin, CheckoutInShop]),
        write(Key(CANCEL), POST, "/v1/coupons/{code}/cancel", checkout::cancel)
            .named("coupons", "cancelCoupon", "Cancel an unused coupon. It is safe to repeat this")
            .for_backend()
            .query::<CouponScope>()
            .body::<CancelCoupon>()
            .with_optional_body()
            .answers::<Win>()
            .appends_command()
            .problems(BY_CODE)
            .problems(&[
                InUse,
                WrongOrder,
                WinnerErased,
                Replaced,
                DrawPending,
                Expired,
                NoEffect,
                CancellationPending,
                LedgerUnavailable,
            ]),
    ]
}
