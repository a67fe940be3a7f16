package io.dibs;

import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import org.jspecify.annotations.Nullable;

/** The response to a request, or to one claim of a batch. {@code problem} is the name of a problem that Dibs has reported. */
record Response(int status, JsonObject body, @Nullable String problem, Duration retryAfter) {
    private static final String PROBLEM_PREFIX = "urn:dibs:problem:";

    Response(int status, JsonObject body, Duration retryAfter) {
        this(status, body, problemOf(body), retryAfter);
    }

    /** A result in a batch has no headers, so it gets the {@code Retry-After} that a single claim would have. */
    static Response inBatch(JsonObject result) {
        JsonObject body = result.getAsJsonObject(result.has("claim") ? "claim" : "problem");
        String problem = problemOf(body);
        return new Response(result.get("status").getAsInt(), body, problem, Duration.ofSeconds("unavailable".equals(problem) ? 2 : 1));
    }

    boolean isSuccess() {
        return status / 100 == 2;
    }

    ResponseKind kind() {
        return ResponseKind.of(status, problem);
    }

    /** Whether the node cannot use its log. An overloaded one does not count, or a rush would close all connections. */
    boolean isOfUnreadyNode() {
        return List.of("not_ready", "unavailable", "outcome_unknown").contains(outcome());
    }

    /** Returns the verdict, or the name of the problem. */
    String outcome() {
        if (isSuccess()) {
            return flag("replayed") ? "won" : text("verdict", "ok");
        }
        return isOfDibs() ? problem : "http_" + status;
    }

    Optional<Response> unless(String... problems) {
        return List.of(problems).contains(outcome()) ? Optional.empty() : Optional.of(this);
    }

    <T> T read(Class<T> type) {
        if (!isSuccess()) {
            throw toException();
        }
        return Json.read(body, type);
    }

    RejectedException toException() {
        String message = isOfDibs() ? text("detail", text("title", "")) : "this response is not from Dibs. Check its URL and your proxy";
        return new RejectedException(status, outcome(), switch (outcome()) {
            case "no_such_route" -> "check the URL of Dibs. It must be the main port of a server that is not older than this library";
            case "admin_key_required" -> "Dibs needs a valid API key (dibs.key or dibs.operator-key). It says: " + message;
            case "wrong_order" -> message + ". In Java, name the order in refund, or call release for a failed payment";
            case "wrong_role" -> message + ". Claims use dibs.key, and changes of a campaign use dibs.operator-key";
            case "hazardous" -> message + ". In Java, call accept(name) on the Campaign or the Change, or add accept to the file";
            default -> message;
        }, Json.toMap(body));
    }

    ClaimResult toClaimResult() {
        if (kind() != ResponseKind.DECIDED) {
            throw toException();
        }
        if (!isSuccess()) {
            Instant opensAt = body.has("opens_at") ? Instant.parse(text("opens_at", "")) : null;
            Win win = body.has("win") ? Json.read(body.get("win"), Win.class) : null;
            ClaimResult.Reason reason = Json.constant(ClaimResult.Reason.class, outcome());
            return new ClaimResult.Rejected(reason, text("detail", text("title", "")), opensAt, win);
        }
        return switch (outcome()) {
            case "waitlisted" -> new ClaimResult.Waitlisted(body.get("position").getAsLong());
            case "won", "held", "queued" -> resultOf(read(Win.class), true);
            case "already_won" -> resultOf(read(Win.class), false);
            default -> new ClaimResult.Unrecognized(outcome());
        };
    }

    PollResult toPollResult() {
        if (!outcome().equals("no_claim")) {
            return new PollResult.Found(toClaimResult());
        }
        if (body.has("rejection")) {
            return Json.read(body.get("rejection"), PollResult.Rejected.class);
        }
        return body.has("draw_entry") ? Json.read(body, PollResult.LostDraw.class) : new PollResult.Pending();
    }

    /** Throws for any other problem, because a later call may still confirm the payment. */
    ConfirmResult toConfirmResult() {
        return switch (outcome()) {
            case "already_confirmed", "expired", "coupon_expired", "recalled", "no_such_win" ->
                    new ConfirmResult.RefundDue(Json.constant(ConfirmResult.Reason.class, outcome()));
            case "refunded" -> new ConfirmResult.AlreadyRefunded();
            case "replaced" -> new ConfirmResult.Replaced();
            default -> new ConfirmResult.Confirmed(read(Win.class));
        };
    }

    RefundResult toRefundResult() {
        return switch (outcome()) {
            case "expired", "no_such_win" -> new RefundResult.NoCoupon();
            case "wrong_order" -> new RefundResult.OtherPayment();
            case "in_use" -> new RefundResult.Used();
            default -> new RefundResult.Cancelled(read(Win.class));
        };
    }

    private ClaimResult resultOf(Win win, boolean isNew) {
        return switch (win.state()) {
            case WON, REDEEMED -> isNew ? new ClaimResult.Won(win) : new ClaimResult.AlreadyWon(win);
            case HELD -> new ClaimResult.Reserved(win);
            case QUEUED -> new ClaimResult.Queued(win);
            case CANCELLED -> new ClaimResult.Rejected(ClaimResult.Reason.CANCELLED, "The user's win was cancelled", null, null);
            case EXPIRED -> new ClaimResult.Rejected(ClaimResult.Reason.EXPIRED, "The user's win has expired", null, null);
            case UNRECOGNIZED -> new ClaimResult.Unrecognized(text("state", ""));
        };
    }

    private static @Nullable String problemOf(JsonObject body) {
        String type = body.get("type") instanceof JsonPrimitive value ? value.getAsString() : "";
        return type.startsWith(PROBLEM_PREFIX) ? type.substring(PROBLEM_PREFIX.length()) : null;
    }

    private boolean isOfDibs() {
        return problem != null;
    }

    private boolean flag(String field) {
        return text(field, "false").equals("true");
    }

    private String text(String field, String fallback) {
        return body.get(field) instanceof JsonPrimitive value ? value.getAsString() : fallback;
    }
}
