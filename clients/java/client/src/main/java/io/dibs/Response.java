package io.dibs;

import com.google.gson.JsonObject;
import com.google.gson.JsonPrimitive;
import java.time.Instant;
import java.util.Optional;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/** The response to a request, or to one claim of a batch. {@code problem} is the name of a problem that Dibs has reported. */
record Response(int status, JsonObject body, @Nullable String problem) {
    private static final String PROBLEM_PREFIX = "urn:dibs:problem:";
    /** The statuses with which the rules of a campaign reject a valid request. */
    private static final Set<Integer> RULE_STATUSES = Set.of(409, 410, 423, 425);

    Response(int status, JsonObject body) {
        this(status, body, problemOf(body));
    }

    boolean isSuccess() {
        return status / 100 == 2;
    }

    boolean isTemporary() {
        return status == 408 || status == 429 || status >= 500;
    }

    /** Whether the rules have judged the request. Only then does a retry tell the outcome of an earlier attempt. */
    boolean isDecision() {
        return isSuccess() || isOfDibs() && (RULE_STATUSES.contains(status) || outcome().equals("not_eligible"));
    }

    /** Returns the verdict, or the name of the problem. */
    String outcome() {
        if (isSuccess()) {
            return flag("replayed") ? "won" : text("verdict", "ok");
        }
        return isOfDibs() ? problem : "http_" + status;
    }

    Optional<Response> unless(String name) {
        return outcome().equals(name) ? Optional.empty() : Optional.of(this);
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
            case "admin_key_required" -> "the API key (dibs.key or dibs.operator-key) is missing, unknown, revoked or expired";
            case "wrong_role" -> message + ". Claims use dibs.key, and changes of a campaign use dibs.operator-key";
            default -> message;
        });
    }

    ClaimResult toClaimResult() {
        if (!isDecision()) {
            throw toException();
        }
        if (!isSuccess()) {
            Instant opensAt = body.has("opens_at") ? Instant.parse(text("opens_at", "")) : null;
            return new ClaimResult.Rejected(Json.constant(ClaimResult.Reason.class, outcome()), text("detail", text("title", "")), opensAt);
        }
        return switch (outcome()) {
            case "waitlisted" -> new ClaimResult.Waitlisted(body.get("position").getAsLong());
            case "won", "held", "queued" -> resultOf(read(Win.class), true);
            case "already_won" -> resultOf(read(Win.class), false);
            default -> new ClaimResult.Unrecognized(outcome());
        };
    }

    private ClaimResult resultOf(Win win, boolean isNew) {
        return switch (win.state()) {
            case WON, REDEEMED -> isNew ? new ClaimResult.Won(win) : new ClaimResult.AlreadyWon(win);
            case HELD -> new ClaimResult.Reserved(win);
            case QUEUED -> new ClaimResult.Queued(win);
            case CANCELLED -> new ClaimResult.Rejected(ClaimResult.Reason.CANCELLED, "The user's win was cancelled", null);
            case EXPIRED -> new ClaimResult.Rejected(ClaimResult.Reason.EXPIRED, "The user's win has expired", null);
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
