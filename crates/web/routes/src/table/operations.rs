//! The routes that keep a server running.

use dibs_api::{
    events::{
        DeadLetterGroups, DeadLetters, DropDeadLetters, Dropped, LetterQuery, OfTopic, RefusedEvent,
        RefusedEvents, ReplayDeadLetters, Replayed, RetriedEvents, RetryEvents, SkippedEvent,
    },
    health::{HealthQuery, NodeHealth},
    journal::{Actions, Journal, OfCampaign},
    keys::{ApiKey, ApiKeys, CreateApiKey, Keys, RevokedApiKey, Session, SignIn},
    operations::{
        AdvanceClock, Audit, Clock, Erasure, LedgerState, LostReceipts, MovedClock, ReceiptOutcomes,
        RecoveryStep, StartErasure, TakeOver,
    },
    sagas::{Saga, SagaCommand, SagaPage, SagaSelection},
};

use super::{DELETE, GET, Object, POST};
use crate::{
    caller::access::{
        ACT_FOR_USER, ADMINISTER,
        Access::{Always, Anyone, Key, LocalKey},
        OPERATE, READ_USER,
    },
    route::{
        Route,
        RouteKind::{Command, Free, Question},
        read, route, write,
    },
    shop,
    staff::{
        access::{api_keys, session},
        messaging::{dead_letters, refused_events, sagas},
        monitoring::{health, ledger, probes},
        node::{clock, documents, erasures},
        reports::{audit, journal},
        running::take_over,
    },
    wire::problem::ProblemType::{
        AdminKeyRequired, AuditFailed, ErasureRunning, KafkaFailed, KeyExists, LedgerUnavailable, NoAdminKey,
        NoTestClock, NotFinished, NotReady, OutcomeUnknown, UnknownErasure, UnknownEvent, UnknownKey,
        UnknownSaga, UnknownTopic, WinsMayBeMissing,
    },
};

pub(super) fn routes() -> impl Iterator<Item = Route> {
    [access(), events(), saga_routes(), data(), server()].into_iter().flatten()
}

/// The routes for API keys and the console's sessions.
fn access() -> Vec<Route> {
    vec![
        write(Key(ADMINISTER), POST, "/v1/api-keys", api_keys::create)
            .named(
                "api-keys",
                "createApiKey",
                "Create an API key. Only this response contains the key itself",
            )
            .body::<CreateApiKey>()
            .answers::<ApiKey>()
            .status(200, "The dry run.")
            .status(201, "The new API key.")
            .problems(&[KeyExists, NoAdminKey, OutcomeUnknown]),
        read(Key(ADMINISTER), "/v1/api-keys", api_keys::list)
            .named("api-keys", "listApiKeys", "List the names and roles of all API keys")
            .query::<api_keys::PageOfKeys>()
            .answers::<ApiKeys>(),
        write(Key(ADMINISTER), DELETE, "/v1/api-keys/{name}", api_keys::revoke)
            .named("api-keys", "revokeApiKey", "Revoke an API key immediately")
            .answers::<RevokedApiKey>()
            .problems(&[UnknownKey, NoAdminKey, OutcomeUnknown]),
        route(Question, Anyone, POST, "/v1/session", session::sign_in)
            .named("console", "signIn", "Exchange an API key for a cookie, for browsers")
            .body::<SignIn>()
            .answers::<Session>()
            .status(200, "The cookie expires after 30 days, or with the key. `GET /v1/session` renews it.")
            .problems(&[AdminKeyRequired]),
        read(Anyone, "/v1/session", session::show)
            .named(
                "console",
                "showSession",
                "Show whether a browser is signed in, and what its API key permits",
            )
            .answers::<Session>(),
        route(Question, Anyone, DELETE, "/v1/session", session::sign_out)
            .named("console", "signOut", "Delete the cookie")
            .answers::<Session>(),
    ]
}

/// The routes for dead-lettered records and rejected events.
fn events() -> Vec<Route> {
    vec![
        read(Key(OPERATE), "/v1/dead-letters", dead_letters::list)
            .named(
                "dead-letters",
                "countDeadLetters",
                "Count the records that consumers could not process, by topic and cause",
            )
            .query::<OfTopic>()
            .query::<LetterQuery>()
            .answers::<DeadLetterGroups>()
            .problems(&[UnknownTopic, KafkaFailed]),
        read(Key(OPERATE), "/v1/dead-letters/{topic}", dead_letters::show)
            .named("dead-letters", "showDeadLetters", "Show the dead-lettered records of a topic")
            .query::<LetterQuery>()
            .answers::<DeadLetters>()
            .problems(&[UnknownTopic, KafkaFailed]),
        write(Key(OPERATE), POST, "/v1/dead-letters/{topic}/replay", dead_letters::replay)
            .named(
                "dead-letters",
                "replayDeadLetters",
                "Send dead-lettered records to their original topic, in order. Changes nothing without `execute`",
            )
            .body::<ReplayDeadLetters>()
            .answers::<Replayed>()
            .problems(&[UnknownTopic, KafkaFailed]),
        write(Key(OPERATE), POST, "/v1/dead-letters/{topic}/drop", dead_letters::drop)
            .named(
                "dead-letters",
                "dropDeadLetters",
                "Mark dead-lettered records as not needed. Changes nothing without `execute`",
            )
            .body::<DropDeadLetters>()
            .answers::<Dropped>()
            .problems(&[UnknownTopic, KafkaFailed]),
        read(Key(OPERATE), "/v1/refused-events", refused_events::list)
            .named("events", "listRefusedEvents", "Count the events that their receiver rejects, by reason")
            .answers::<RefusedEvents>()
            .problems(&[LedgerUnavailable]),
        write(Key(OPERATE), POST, "/v1/refused-events", refused_events::retry)
            .named("events", "retryRefusedEvents", "Send rejected events again")
            .body::<RetryEvents>()
            .answers::<RetriedEvents>()
            .problems(&[UnknownEvent, LedgerUnavailable]),
        read(Key(OPERATE), "/v1/refused-events/{id}", refused_events::show)
            .named("events", "showRefusedEvent", "Show what became of an event")
            .answers::<RefusedEvent>()
            .problems(&[UnknownEvent, LedgerUnavailable]),
        write(Key(OPERATE), DELETE, "/v1/refused-events/{id}", refused_events::skip)
            .named("events", "skipRefusedEvent", "Delete a rejected event without sending it")
            .answers::<SkippedEvent>()
            .problems(&[UnknownEvent, LedgerUnavailable]),
    ]
}

fn saga_routes() -> Vec<Route> {
    vec![
        read(Key(READ_USER), "/v1/sagas", sagas::list)
            .named("sagas", "listSagas", "List sagas, ordered by their start")
            .query::<SagaSelection>()
            .answers::<SagaPage>(),
        write(Key(OPERATE), POST, "/v1/sagas", sagas::act)
            .named("sagas", "changeSagas", "Retry, skip, finish or compensate one saga or all that match, or pause the commands to a topic")
            .body::<SagaCommand>()
            .answers::<SagaPage>()
            .problems(&[UnknownSaga]),
        route(Command, Key(ACT_FOR_USER), POST, "/v1/sagas/{saga}", shop::sagas::start)
            .named("sagas", "startSaga", "Start a saga. The body is its input")
            .body::<Object>()
            .answers::<Saga>()
            .status(200, "A saga with this `Idempotency-Key` exists. Nothing was changed.")
            .status(201, "The new saga.")
            .problems(&[UnknownSaga]),
        read(Key(READ_USER), "/v1/sagas/{saga}", sagas::show)
            .named("sagas", "showSaga", "Show a saga with its complete history")
            .answers::<Saga>()
            .problems(&[UnknownSaga]),
    ]
}

/// The routes that recover, audit, show and erase the server's data.
fn data() -> Vec<Route> {
    vec![
        read(Key(READ_USER), "/v1/take-over", take_over::show)
            .named(
                "operations",
                "showTakeOver",
                "Show what the log may lack since it was restored from a backup",
            )
            .query::<take_over::PageOfUnsettled>()
            .answers::<TakeOver>(),
        write(Key(OPERATE), POST, "/v1/take-over/receipts", take_over::receipts)
            .named(
                "operations",
                "takeBackReceipts",
                "Take back the lost wins that receipts prove. It is safe to repeat this",
            )
            .body::<LostReceipts>()
            .answers::<ReceiptOutcomes>()
            .appends_command(),
        write(Key(OPERATE), POST, "/v1/take-over/finish", take_over::finish)
            .named(
                "operations",
                "finishRecovery",
                "End the recovery from a restore, once the lost campaigns exist again. New campaigns then open as usual",
            )
            .answers::<RecoveryStep>()
            .appends_command(),
        write(Key(OPERATE), POST, "/v1/take-over/acknowledge", take_over::acknowledge)
            .named(
                "operations",
                "acknowledgeLoss",
                "End the finding lost_commits, after you have repaired your own tables",
            )
            .answers::<RecoveryStep>(),
        route(Question, Key(OPERATE), POST, "/v1/audit", audit::audit)
            .named(
                "operations",
                "audit",
                "Decide all claims again from the log, and compare the result with the ledger",
            )
            .answers::<Audit>()
            .problems(&[AuditFailed]),
        read(Key(READ_USER), "/v1/ledger", ledger::show)
            .named("operations", "showLedger", "Show how far the ledger is behind the log, and why")
            .answers::<LedgerState>(),
        read(Key(READ_USER), "/v1/actions", journal::actions)
            .named("operations", "listActions", "List what people did lately, and with which API key")
            .answers::<Actions>(),
        read(Key(READ_USER), "/v1/journal", journal::list)
            .named("operations", "listJournal", "List who changed what, newest first")
            .query::<OfCampaign>()
            .query::<journal::PageOfJournal>()
            .answers::<Journal>(),
        write(Key(OPERATE), POST, "/v1/erasures", erasures::start)
            .named("operations", "startErasure", "Erase a user in all campaigns, for good")
            .body::<StartErasure>()
            .answers::<Erasure>()
            .status(200, "The dry run.")
            .status(202, "The server pauses and erases. Ask the same node for the result.")
            .problems(&[ErasureRunning]),
        read(Key(OPERATE), "/v1/erasures/{id}", erasures::show)
            .named("operations", "getErasure", "Read the result of an erasure")
            .answers::<Erasure>()
            .problems(&[UnknownErasure]),
    ]
}

/// The routes about the server itself: its clock, its documents and its health.
fn server() -> Vec<Route> {
    vec![
        read(Always, "/v1/clock", clock::show)
            .named("operations", "getClock", "Read the time of the server")
            .answers::<Clock>(),
        write(Key(OPERATE), POST, "/v1/clock/advance", clock::advance)
            .named(
                "operations",
                "advanceClock",
                "Move a test clock forward, and wait until everything that was due has happened",
            )
            .body::<AdvanceClock>()
            .answers::<MovedClock>()
            .problems(&[NoTestClock, WinsMayBeMissing, NotFinished]),
        read(Always, "/v1/keys", documents::keys)
            .named("operations", "keys", "Get the public key that verifies receipts")
            .answers::<Keys>(),
        read(Always, "/v1/openapi.json", documents::openapi)
            .named("operations", "openapi", "Get this document")
            .answers::<Object>(),
        read(LocalKey(READ_USER), "/v1/health", health::show)
            .named("operations", "showHealth", "Show the background tasks of this node, and why they fail")
            .query::<HealthQuery>()
            .answers::<NodeHealth>(),
        route(Free, Always, GET, "/healthz", probes::health)
            .named("operations", "health", "Check that the process is running")
            .sends("text/plain", "The text `ok`."),
        route(Free, Always, GET, "/readyz", probes::ready)
            .named("operations", "ready", "Check that the server has replayed the log and can answer claims")
            .sends("text/plain", "The text `ready`. With `--test-clock`, a second line has the time.")
            .problems(&[NotReady]),
        route(Free, Always, GET, "/metrics", probes::metrics)
            .named("operations", "metrics", "Get metrics in the Prometheus text format")
            .sends("text/plain", "The metrics."),
    ]
}
