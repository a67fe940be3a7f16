//! The table of findings. The manual's page, the metric and the alert follow from it.

use std::borrow::Cow;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::Severity;

names! {
    /// What a finding is about. Those of `plan` follow from a campaign's definition, so a dry run has them.
    Scope { Server = "server", Campaign = "campaign", Plan = "plan" }
}

names! {
    /// What happens to a write or a start that introduces a finding.
    OnWrite { Passes = "passes", Acceptable = "acceptable", Rejected = "rejected" }
}

/// A row of the table.
#[derive(Serialize)]
pub struct KindInfo {
    /// Its id.
    pub name: &'static str,
    /// What it is about.
    pub scope: Scope,
    /// How urgent it is, unless it is accepted.
    pub severity: Severity,
    /// Whether it rejects a write.
    pub on_write: OnWrite,
    /// What is wrong. A probe can continue its last sentence with a cause.
    pub problem: &'static str,
    /// What to do. `{id}` stands for the campaign.
    pub fix: &'static str,
}

macro_rules! kinds {
    (@on_write) => { OnWrite::Passes };
    (@on_write $on_write:ident) => { OnWrite::$on_write };
    ($($scope:ident {
        $($kind:ident($name:literal, $severity:ident $(, $on_write:ident)?) $problem:literal $fix:literal)+
    })+) => {
        /// The id of a finding.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FindingKind {
            $($(#[doc = $problem] #[serde(rename = $name)] $kind,)+)+
        }

        impl FindingKind {
            /// All kinds. Among those of one severity, a cause comes before its effects.
            pub const ALL: &[FindingKind] = &[$($(FindingKind::$kind,)+)+];

            /// Its row of the table.
            pub fn info(self) -> KindInfo {
                match self {
                    $($(FindingKind::$kind => KindInfo {
                        name: $name,
                        scope: Scope::$scope,
                        severity: Severity::$severity,
                        on_write: kinds!(@on_write $($on_write)?),
                        problem: $problem,
                        fix: $fix,
                    },)+)+
                }
            }
        }
    };
}

kinds! {
    Server {
        DataDirectory("data_directory", Critical)
            "The data directory is gone, or was replaced while the server ran."
            "If the log is in a database or in Kafka, restart this node, which copies the log again. If it is on this disk, the next \
             start loses wins: pause the campaigns, and follow docs/disaster-recovery.md."
        Database("database", Critical)
            "Dibs cannot use the ledger's database."
            "Remove the cause. Coupons wait in the log meanwhile."
        FewConnections("few_connections", Info)
            "The database allows no more connections, so coupons and attempts can wait for one, and its commit settings are not checked."
            "Raise its limit. Each node needs 4 connections more than --ledger-connections."
        NotReady("not_ready", Critical)
            "This node answers no claims."
            "Remove the cause. Other nodes may still answer."
        Disk("disk", Critical)
            "The disk has less than 1 GiB free, and a full disk stops all wins."
            "Free some space, or enlarge the disk."
        Clock("clock", Critical)
            "The system clock is wrong, so campaigns may not open on time."
            "Correct the clock. See \"The clock\" in docs/failure-model.md."
        VitalTask("vital_task", Critical)
            "A background task that events need is failing."
            "Remove the cause. The task retries by itself."
        Task("task", Warning)
            "A background task is failing."
            "Remove the cause. The task retries by itself."
        ReloadFailed("reload_failed", Critical)
            "The configuration was not reloaded, and a restart with it can fail too."
            "Correct it, and reload again. The old one stays in use."
        CertificateInvalid("certificate_invalid", Critical)
            "The TLS certificate is not valid, so browsers reject the server."
            "Replace the files of --tls-cert and --tls-key."
        Certificate("certificate", Warning)
            "The TLS certificate expires within a week."
            "Replace the files of --tls-cert and --tls-key."
        Login("login", Critical)
            "Correctly signed tokens of customers are rejected."
            "Correct the --jwt settings, and reload."
        LoginUntested("login_untested", Info)
            "The login is untested."
            "Sign in on the event page. If this stays, the node has the wrong JWT key or secret."
        NoButton("no_button", Info)
            "The event page has no button, because the server cannot tell who a customer is."
            "Connect a login, or use --links-only for personal links."
        NoAddress("no_address", Info)
            "The server does not know the address at which customers reach the event page."
            "Set --public-url, or enter the page's address in the editor."
        LostCommits("lost_commits", Critical)
            "The database has lost commits, so your own tables may lack orders and used coupons."
            "Repair them, and then run `dibs take-over acknowledge`."
        UnsyncedCommits("unsynced_commits", Critical, Acceptable)
            "The database of the log can lose commits in a crash or a failover, and Dibs would then give a code to a second person."
            "Change these settings of the database."
        UnsafeTopic("unsafe_topic", Critical)
            "A topic of Dibs can lose records."
            "Change the topic on your brokers, as docs/cluster.md#topics shows. Dibs needs no restart."
        SlowDatabase("slow_database", Info)
            "The ledger's database responds slowly."
            "Check its load. Coupons reach it later than usual."
        OneNodeLeft("one_node_left", Info)
            "Only one of several nodes still runs."
            "Start the others. To go on with one node, delete other-nodes.seen in its data directory."
        NoBackup("no_backup", Info)
            "The server has never been backed up."
            "Run `dibs backup` every day."
        OldBackup("old_backup", Warning)
            "The latest backup is older than 26 hours."
            "Run `dibs backup` by hand, and read its message."
        Standby("standby", Warning)
            "The standby has stopped following."
            "Start `dibs backup --follow` again, or delete .last-followed in the data directory."
        RefusedEvents("refused_events", Warning)
            "Coupon events are rejected by their receiver, and hold back later events of their users."
            "Repair the receiver. Then retry or skip them in the console, or with `dibs relay refused`."
        OutboxLocked("outbox_locked", Warning)
            "Coupon events wait in the outbox, because another process has its lock and does not publish them."
            "Stop that process."
        UnreadEvents("unread_events", Info)
            "Nobody removes events from the table outbox, so it grows for ever."
            "Publish them with --events or `dibs relay`, or set --discard-events and empty the table."
        DeadLetters("dead_letters", Warning)
            "A topic has dead-lettered records."
            "Replay or drop them in the console, or with `dibs dead-letter`, whose `--bootstrap-server` names your brokers."
        SagaTimeouts("saga_timeouts", Critical)
            "Commands of sagas time out or fail."
            "Check the service that reads the topic. The sagas go on when it is back. If a step has `retries`, \
             `dibs saga pause TOPIC` saves them meanwhile. End an order that always fails with `dibs saga compensate ID`."
        SagasGaveUp("sagas_gave_up", Warning)
            "In the last 24 hours, sagas have used up their retries, so Dibs undoes them."
            "Check their service and their orders. To let a step wait instead, delete its `retries`, and increase the saga's version."
        StuckSagas("stuck_sagas", Warning)
            "Sagas are stuck, because a step was not undone, its outcome is unknown, or their wins have expired or were lost."
            "Resolve them in the console, or see `dibs saga list --state needs_attention`."
        OverdueSagas("overdue_sagas", Warning)
            "Sagas take longer than expected."
            "See `dibs saga list --saga NAME`."
        PausedTopic("paused_topic", Info)
            "Sagas wait for a paused topic."
            "Continue with `dibs saga resume TOPIC`."
        SagaFile("saga_file", Warning)
            "This node does not run a saga as its file defines it."
            "Give all nodes the latest file."
        SagaCompensationUndeclared("saga_compensation_undeclared", Critical, Acceptable)
            "A saga step has no compensation, so its effect stays when the saga fails."
            "Give the step `compensate = \"TOPIC\"`, and increase the saga's version. If it cannot be undone, as with a parcel, accept this \
             hazard, and Dibs reports its unknown outcomes. compensate = false turns those reports off, so use it only for notifications."
        TableMapping("table_mapping", Info)
            "The mapping of your coupon table is incomplete."
            "Complete it as docs/coupon-table.md shows."
        UsesUnknown("uses_unknown", Warning)
            "Lookups of coupons could not read your table, and have answered with `use_unknown`."
            "Look for an outage, a lock or load in your database, and for an index with the columns of `key`. This ends after a minute without such a lookup."
        TableNotCounted("table_not_counted", Info)
            "The count of your coupon table is old or incomplete, so differences may be missing here."
            "Look again later."
        Unchecked("unchecked", Warning)
            "Dibs cannot check for a kind of finding."
            "Remove the cause, and look again."
        LaterOpenings("later_openings", Info)
            "Links, beacons and your coupon table were checked only for the 10 campaigns that open next."
            "The console shows all checks of each campaign."
    }

    Campaign {
        Restore("restore", Critical)
            "The campaign is paused since a restore, because wins may be missing."
            "Decide how many coupons to keep for them, and resume. See the console, or `dibs take-over show`."
        Withheld("withheld", Critical)
            "Nobody can win, because all remaining units are withheld since a restore."
            "See `dibs take-over show`, or close the campaign."
        SomeWithheld("some_withheld", Info)
            "Units are withheld for wins that a restore may have lost."
            "See `dibs take-over show`."
        CodesMissing("codes_missing", Critical, Acceptable)
            "The campaign has fewer unused codes than units, so a winner can get no code."
            "Import more codes, in the console or with `dibs campaign import-codes {id} FILE`. That also works before you create the \
             campaign. If the codes arrive later, accept this hazard, and the winners get them in their order."
        RefusedCoupons("refused_coupons", Critical)
            "Coupons wait, because the database rejects their rows."
            "Remove the cause, and Dibs writes them. `GET /v1/ledger` lists them."
        RevivedRows("revived_rows", Critical)
            "Cancelled coupons are usable again in your coupon table, as after a restore."
            "`dibs campaign missing-rows {id} --leave-out` cancels those rows again. If the restore has also lost rows, use \
             --insert instead."
        UsableAfterRecall("usable_after_recall", Critical)
            "Coupons have become usable since the recall, as by a refund or a restore."
            "Repeat the recall, with the same reason."
        SpentRows("spent_rows", Warning)
            "Cancelled or recalled coupons have been used in your coupon table."
            "`dibs audit` lists them. Decide about their orders, and then set the rows to your cancelled value."
        NotRecalled("not_recalled", Info)
            "The recall cannot cancel some coupons in your coupon table, so they may still be usable."
            "`dibs audit` lists them."
        MissingRows("missing_rows", Warning)
            "The rebuild of the ledger has found no row in your coupon table for some coupons."
            "You may have deleted them, or they were never written. Decide with `dibs campaign missing-rows {id}`."
        TableRows("table_rows", Info)
            "The rows of your coupon table differ from the coupons that Dibs has issued."
            "`dibs audit` lists the differences. `dibs campaign missing-rows` can insert the rows that are missing."
        RejectedClaims("rejected_claims", Critical)
            "The claims of signed-in customers get no verdict."
            "Remove the cause. This ends with the next verdict, or after an hour without a rejection."
        InvalidClaims("invalid_claims", Info)
            "Many claims of signed-in customers are invalid, while others get a verdict."
            "Remove the cause. This ends after an hour without an invalid claim."
        FactsUnknown("facts_unknown", Critical)
            "Nobody can take part on the event page, because personal links tell no grade or device."
            "Remove such conditions and limits, and send links only to eligible customers."
        CertificateBeforeOpening("certificate_before_opening", Critical)
            "The TLS certificate expires before the opening."
            "Replace the files of --tls-cert and --tls-key."
        Link("link", Info)
            "From this server, the link does not lead to the event."
            "Open it on a phone. If that fails too, correct the page's address."
        BackendClaims("backend_claims", Info)
            "Only your backend can claim. Signed-in customers get 403, and the event page has no button."
            "To let customers claim for themselves, run `dibs campaign change {id} --customers-claim`."
        NoSignIn("no_sign_in", Info)
            "Customers cannot sign in, because the event has no sign-in page."
            "Enter its address in the editor, or set sign_in_page."
        NoPayPage("no_pay_page", Info)
            "Customers get no button to pay, because the event has no payment page."
            "Enter its address, unless your shop leads them there."
        TokenLifetime("token_lifetime", Info)
            "Customers may be signed out while they wait."
            "Let your login issue tokens that last longer."
        Pace("pace", Info)
            "Wins can expire while they are still queued."
            "Raise the pace, or extend the validity."
        Queue("queue", Warning)
            "Queued winners wait at a pace of 0."
            "Admit them in the console, or with `dibs campaign change {id} --pace-per-minute N`."
        Draw("draw", Critical)
            "Entries have closed, and the draw waits for its seed."
            "Draw in the console, or see `dibs campaign draw {id}`."
        Beacon("beacon", Critical)
            "The draw cannot run automatically."
            "Correct --beacon or the campaign's draw_beacon."
        NoBeacon("no_beacon", Info)
            "The server has no beacon, so an operator must run the draw."
            "To draw automatically, set --beacon."
        Intake("intake", Critical)
            "Requests on the intake topic are lost, delayed or taken twice."
            "`dibs campaign show {id}` has the counts and the last error."
        IntakeDoubt("intake_doubt", Info)
            "The intake topic may be set up wrongly."
            "`dibs campaign show {id}` has the counts and the last error."
    }

    Plan {
        DataMissing("data_missing", Critical, Rejected)
            "Winners get no rows, because your coupon table needs data."
            "Set it with `\"data\"` (--data). Only if such campaigns should never get rows, set skip_without_data = true in the mapping."
        KeyRepeats("key_repeats", Critical, Rejected)
            "A user can win two coupons with the same key in your coupon table, and the second gets no row."
            "Allow one per person with `\"per_user_limit\": 1`, or add round, code or rank to the key and to its unique index. See \"Choose the key\" in docs/coupon-table.md."
        KeyRepeatsAfterCancel("key_repeats_after_cancel", Critical, Rejected)
            "A user who wins again after a cancellation or a return gets no row in your coupon table, because the first has its key."
            "Set `\"claim_again_after_cancel\": false`, and give unused_coupons the value forfeit instead of return. Or add code or rank to \
             the key. See \"Change the key\" in docs/coupon-table.md."
        RowsRejected("rows_rejected", Critical, Rejected)
            "The coupons do not fit a column of your coupon table, so winners can get no row."
            "Change the campaign or that column."
        ParentMissing("parent_missing", Critical, Rejected)
            "The campaign's data breaks a foreign key of your coupon table, so winners get no row."
            "Correct the id in data, or first create the row that it refers to."
        NoRows("no_rows", Critical, Acceptable)
            "The campaign has no data, so its coupons get no rows in your coupon table."
            "Set it with `\"data\": {\"FIELD\": VALUE}` (--data). If it needs no rows, as in a sale of goods, accept this hazard."
        KeyShared("key_shared", Critical, Acceptable)
            "A coupon of another campaign can have the same key in your coupon table, and the second gets no row."
            "Give this campaign its own policy with `\"data\": {\"FIELD\": VALUE}`, or add campaign to the key. See \"Change the key\" in docs/coupon-table.md."
        RowsExist("rows_exist", Critical, Acceptable)
            "Your coupon table already has rows with this campaign's key, such as its policy id. Their owners would win stock and get no \
             new row, even if they pay. The stock comes on top of them."
            "If Dibs wrote these rows and has lost its data, recover it first (docs/disaster-recovery.md). Otherwise use a new policy with \
             `\"data\": {\"FIELD\": VALUE}`, or see \"Move a running policy\" in docs/coupon-table.md."
        RowsUnknown("rows_unknown", Warning, Acceptable)
            "Dibs cannot tell whether your coupon table already has rows of this campaign."
            "Remove that cause, and try again. If you know that there are no such rows, accept rows_exist."
        NotEnforced("not_enforced", Critical, Acceptable)
            "Your checkout uses coupons in your own table, where Dibs cannot enforce valid_from or max_redemptions."
            "Remove the setting, or check it in your checkout and accept this hazard."
        CodesIgnoreChoice("codes_ignore_choice", Critical, Acceptable)
            "Imported codes are one list, so a winner can get a code for another gift than the chosen one."
            "Create one campaign for each gift. If the choice is the store, name it in store_choice. If each code is valid for all values, accept this hazard."
        StockInFirstRound("stock_in_first_round", Critical, Acceptable)
            "The first round can give away the stock of all rounds."
            "Set a quantity per round or period, such as `\"limits\": [{\"per\": [\"round\"], \"max\": NUMBER}]`."
        PeriodsShifted("periods_shifted", Critical, Acceptable)
            "The added days all belong to the last listed period, so its limit does not reset in them."
            "Count per `day`, `week` or `month` of the calendar, or list the first day of each period."
        NeverErased("never_erased", Critical, Acceptable)
            "The campaign has no end, so erase_after_days never erases its user ids."
            "Set a closing time, such as `\"closes_at\": \"TIME\"` (--closes-at)."
        EndPassed("end_passed", Critical)
            "Nobody can win, because the end is in the past."
            "Check its date and zone."
        OpeningPassed("opening_passed", Info)
            "The opening is in the past."
            "Check its date and zone."
        CustomersConfirm("customers_confirm", Info)
            "Winners can confirm their own reservations without paying."
            "To prevent that, let only your payment server confirm: `\"service_confirms\": true` (--service-confirms)."
        CustomersCancel("customers_cancel", Info)
            "Customers can cancel a paid coupon themselves, at any time."
            "To prevent that, set a deadline in cancel_until, or let only your shop cancel: `\"service_cancels\": true` (--service-cancels)."
        StartsNoSaga("starts_no_saga", Info)
            "Sagas select campaigns by a field of data, and this campaign's value starts none of them."
            "Compare it with start.campaigns in the file of the sagas. After the first win, it cannot change."
        CouponsEndEarly("coupons_end_early", Info)
            "Coupons expire before the campaign ends, and nobody can win after that."
            "Let them last longer (valid_until)."
        RoundsAfterEnd("rounds_after_end", Info)
            "Some rounds never open, because they begin after the campaign's closing time."
            "To open them, remove closes_at or set a later one."
        ExceptOutside("except_outside", Info)
            "A date in except is none of the campaign's days, so it closes nothing."
            "Check its year and month."
        DateWithoutRound("date_without_round", Info)
            "A date or time in max or periods selects no round, so it has no effect."
            "Check its year, month and hour."
        OpenOnDaysOff("open_on_days_off", Info)
            "A round stays open until the next one begins, so Friday's lasts all weekend."
            "Let rounds end at midnight, such as with `\"midnight_zone\": \"Asia/Seoul\"` in rounds."
        StockUnreachable("stock_unreachable", Info)
            "The limits are so low that part of the stock can never be won."
            "Lower the stock, or raise the limits."
        StockBelowLimits("stock_below_limits", Info)
            "The stock is below the sum of the rounds or choices, so some get less than their limit."
            "To give each its share, raise the stock to that sum."
        DiffersFromFile("differs_from_file", Info)
            "A setting differs from the file, and stays, because the file has not changed it since the previous apply."
            "Put the campaign's value into the file, or set the file's value with `dibs campaign change {id}`."
        LimitUnreachable("limit_unreachable", Info)
            "A limit has no effect, because another one is always reached first."
            "Change one of them."
        UnitsShareCode("units_share_code", Info)
            "A win of several units gets only one imported code."
            "Set max_quantity to 1."
        CannotReturn("cannot_return", Info)
            "Unused coupons cannot return to the stock."
            "Complete the mapping, or set unused_coupons to keep."
        ReturnsReachNobody("returns_reach_nobody", Info)
            "Nobody can win the coupons that return."
            "Shorten their validity, raise the limits above the stock, or set unused_coupons to keep."
        StayExpired("stay_expired", Info)
            "The extension leaves coupons expired that have returned to the stock, or whose rows your shop has expired."
            "If their owners should get a coupon, grant them a new one."
    }
}

impl FindingKind {
    /// Its id in the API, the metric and the manual.
    pub fn name(self) -> &'static str {
        self.info().name
    }
}

impl JsonSchema for FindingKind {
    fn schema_name() -> Cow<'static, str> {
        "FindingKind".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "description": "The id of a finding. Later versions can add ids.",
            "enum": FindingKind::ALL,
            "x-findings": Vec::from_iter(FindingKind::ALL.iter().map(|kind| kind.info())),
        })
    }
}
