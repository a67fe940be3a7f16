package io.dibs;

import java.util.List;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** What a response means for retries. Each problem of the API has one kind. */
enum ResponseKind {
    /** The rules have judged the request. Only then does a retry tell the outcome of an earlier attempt. */
    DECIDED("campaign_conflict", "codes_in_use", "too_late", "not_open", "paused", "closed", "sold_out", "limit_reached",
            "passes_waitlist", "row_exists", "row_refused", "not_eligible", "cancelled", "no_such_win", "expired", "in_use", "replaced",
            "not_cancellable", "already_confirmed", "hold_limit", "queued", "unconfirmed", "ambiguous_code", "already_redeemed",
            "checkout_in_shop", "wrong_store", "not_redeemed", "coupon_expired", "not_yet_valid", "redemptions_stopped", "recalled",
            "no_effect", "no_draw", "draw_pending", "key_exists", "no_admin_key", "no_rehearsal_now", "wins_may_be_missing",
            "erasure_running", "no_test_clock", "refunded", "wrong_order", "winner_erased"),
    /** The request has not reached the rules, and would fail again. */
    INVALID("invalid_request", "idempotency_key_reused", "changed_meanwhile", "admin_key_required", "user_unknown", "wrong_role",
            "foreign_origin", "no_such_route", "method_not_allowed", "too_large", "unknown_campaign", "codes_missing", "stock_limit",
            "no_claim", "unknown_coupon", "too_many_guesses", "unknown_key", "unknown_topic", "unknown_saga", "unknown_event",
            "unknown_erasure", "hazardous", "backend_only"),
    /** An earlier attempt may have taken effect, and no retry can tell. */
    UNREPEATABLE("not_repeated"),
    /** The node has written nothing. */
    NODE_BUSY("timeout", "overloaded", "not_ready", "unavailable"),
    /** The node may have written the request. */
    NODE_FAILED("outcome_unknown"),
    /** The node works, but cannot finish this request yet. The request may have taken effect. */
    UNFINISHED("cancellation_pending", "ledger_unavailable", "kafka_failed", "audit_failed", "not_finished", "too_many_streams");

    private static final List<ResponseKind> ALL = List.of(values());

    private final Set<String> problems;

    ResponseKind(String... problems) {
        this.problems = Set.of(problems);
    }

    /** The status classifies the response of a proxy, and the problem of a newer server. */
    static ResponseKind of(int status, @Nullable String problem) {
        ResponseKind known = problem == null ? null : ofProblem(problem);
        if (known != null) {
            return known;
        }
        if (status / 100 == 2) {
            return DECIDED;
        }
        return switch (status) {
            case 408, 429 -> NODE_BUSY;
            case 409, 410, 423, 425 -> problem == null ? INVALID : DECIDED;
            default -> status >= 500 ? NODE_FAILED : INVALID;
        };
    }

    static @Nullable ResponseKind ofProblem(String problem) {
        for (ResponseKind kind : ALL) {
            if (kind.problems.contains(problem)) {
                return kind;
            }
        }
        return null;
    }

    boolean isOfNode() {
        return this == NODE_BUSY || this == NODE_FAILED;
    }

    boolean isTemporary() {
        return isOfNode() || this == UNFINISHED;
    }
}
