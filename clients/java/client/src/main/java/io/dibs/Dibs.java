package io.dibs;

import com.google.gson.JsonObject;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.Consumer;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * A client of Dibs. Create one for the application, and share it between threads.
 *
 * <p>Each call blocks, and retries with one idempotency key until its timeout. It throws {@link RejectedException} if Dibs rejects it,
 * {@link UnavailableException} if it has had no effect, and {@link OutcomeUnknownException} if it may have had one.
 *
 * <p>The class is not final, so that a test can mock it.
 */
public class Dibs implements AutoCloseable {
    private final Transport transport;
    private final ClaimBatcher batcher;
    private final Retries retries;
    private final @Nullable String idempotencyKey;
    private final Consumer<Response> observer;

    Dibs(Transport transport, ClaimBatcher batcher, Retries retries, @Nullable String idempotencyKey, Consumer<Response> observer) {
        this.transport = transport;
        this.batcher = batcher;
        this.retries = retries;
        this.idempotencyKey = idempotencyKey;
        this.observer = observer;
    }

    public static DibsBuilder builder() {
        return new DibsBuilder();
    }

    /** Returns a view of this client for one call with your own key, of at most 64 bytes. Otherwise each call gets a random one. */
    public Dibs withIdempotencyKey(String key) {
        if (!key.matches("[!#-~]{1,64}")) {
            throw new IllegalArgumentException("An idempotency key has 1 to 64 ASCII characters, without spaces and quotes");
        }
        return new Dibs(transport, batcher, retries, key, observer);
    }

    /** Makes a call with the client that it passes, and also returns the fields of the response that the result lacks. */
    public <T> Detailed<T> detailed(Function<Dibs, T> call) {
        List<Map<String, Object>> responses = new CopyOnWriteArrayList<>();
        T result = call.apply(new Dibs(transport, batcher, retries, idempotencyKey, each -> responses.add(Json.toMap(each.body()))));
        return new Detailed<>(result, List.copyOf(responses));
    }

    public ClaimResult claim(String campaign, long user) {
        return claim(campaign, Claim.of(user));
    }

    public ClaimResult claim(String campaign, String user) {
        return claim(campaign, Claim.of(user));
    }

    /** Claims a coupon. A claim that loses is a result, and not an exception. */
    public ClaimResult claim(String campaign, Claim claim) {
        String key = nextKey();
        byte[] entry = Json.write(Map.of("campaign", campaign, "idempotency_key", key, "claim", claim));
        return run("claim", key, (timeLeft, call) -> batcher.send(campaign, entry, timeLeft, call)).toClaimResult();
    }

    public Availability availability(String campaign, long user) {
        return availability(campaign, Claim.of(user));
    }

    public Availability availability(String campaign, String user) {
        return availability(campaign, Claim.of(user));
    }

    /** Returns what a page shows before this claim, and changes nothing. A choice that the claim lacks can have any value. */
    public Availability availability(String campaign, Claim claim) {
        return call("showAvailability", Request.post(Json.write(claim), null, "campaigns", campaign, "availability"))
                .read(Availability.class);
    }

    /** Returns a user's latest win or place on the waitlist. Unlike {@link #couponsOf}, it does not read uses from your own table. */
    public Optional<ClaimResult> findClaim(String campaign, String user) {
        return poll(campaign, user) instanceof PollResult.Found found ? Optional.of(found.claim()) : Optional.empty();
    }

    /** Like {@link #findClaim}, but tells a request that has lost from one that has no result yet. */
    public PollResult poll(String campaign, String user) {
        return call("showClaim", Request.get("campaigns", campaign, "claims", user)).toPollResult();
    }

    /** Confirms a reservation after its payment has succeeded. A late or a second payment is a result, and not an exception. */
    public ConfirmResult confirm(Payment payment) {
        return changeClaim("confirm", payment.campaign(), payment.user(), payment.fields()).toConfirmResult();
    }

    /** Releases a reservation after a payment has failed. Does nothing if another payment has bought the coupon, or if it has ended. */
    public void release(Win reservation) {
        release(reservation.campaign(), reservation.user(), reservation.rank());
    }

    public void release(String campaign, String user, long rank) {
        // The request names no order, because the attempt that has succeeded can have the same one.
        Response response = changeClaim("cancel", campaign, user, Map.of("rank", rank));
        response.unless("wrong_order", "expired", "no_such_win", "in_use", "replaced").ifPresent(other -> other.read(Win.class));
    }

    /**
     * Cancels the coupon that this payment has bought, or its replacement. Dibs moves no money.
     * If the payment is not confirmed yet, this releases the reservation, and {@link #confirm} then returns {@code AlreadyRefunded}.
     */
    public RefundResult refund(Payment payment) {
        // A refund is safe to repeat without a key, and one key could not cover both the coupon and its replacement.
        Request request = Request.post(Json.writeFields(payment.fields()), null,
                "campaigns", payment.campaign(), "claims", payment.user(), "cancel");
        Response response = call("cancel", nextKey(), request);
        return response.outcome().equals("replaced") ? refundReplacement(payment, response) : response.toRefundResult();
    }

    /** Like {@link #refund(Payment)}, but selects the coupon by its code. */
    public RefundResult refund(Coupon coupon, String order) {
        Response response = cancelCoupon(coupon, Map.of("order", order));
        if (!response.outcome().equals("replaced")) {
            return response.toRefundResult();
        }
        return refundReplacement(Payment.of(findCoupon(coupon).orElseThrow(response::toException), order), response);
    }

    /** Lets a reservation last for this time from now on. */
    public Win extend(Win reservation, Duration time) {
        return extend(reservation.campaign(), reservation.user(), reservation.rank(), time);
    }

    public Win extend(String campaign, String user, long rank, Duration time) {
        return changeClaim("extend", campaign, user, Map.of("rank", rank, "hold_seconds", time.toSeconds())).read(Win.class);
    }

    /** Cancels a reservation, or an unused coupon that no order has paid for. */
    public Win cancel(Win win) {
        return cancel(win.campaign(), win.user(), win.rank());
    }

    public Win cancel(String campaign, String user, long rank) {
        return changeClaim("cancel", campaign, user, Map.of("rank", rank)).read(Win.class);
    }

    /**
     * Cancels a user's place on the waitlist, or else their only win. Returns the win, if it was one.
     *
     * @throws RejectedException also if the user has had several wins. Name one with {@link #cancel(Win)}.
     */
    public Optional<Win> cancelLatest(String campaign, String user) {
        Response response = changeClaim("cancel", campaign, user, Map.of());
        return response.read(JsonObject.class).has("rank") ? Optional.of(response.read(Win.class)) : Optional.empty();
    }

    /** Returns a user's coupons of all campaigns. Each page of the list has its own timeout. */
    public List<Win> couponsOf(String user) {
        record Page(List<Win> coupons, @Nullable String next) {}

        List<Win> coupons = new ArrayList<>();
        Map<String, String> query = Map.of();
        while (true) {
            Page page = call("couponsOfUser", Request.get("users", user, "coupons").withQuery(query)).read(Page.class);
            coupons.addAll(page.coupons());
            if (page.next() == null) {
                return coupons;
            }
            query = Map.of("after", page.next());
        }
    }

    public Optional<Win> findCoupon(Coupon coupon) {
        Response response = call("showCoupon", Request.get("coupons", coupon.code()).withQuery(coupon.queryAtStore()));
        // Only a code that does not exist counts as a guess.
        return response.unless("unknown_coupon", "too_many_guesses").map(found -> found.read(Win.class));
    }

    /** Uses a coupon for an order. {@code by} names the checkout or the point of sale. */
    public Win redeem(Coupon coupon, String by, @Nullable String order) {
        Request request = post(Maps.withOptional(Map.of("by", by), "order", order), "coupons", coupon.code(), "redeem");
        return call("redeem", request.withQuery(coupon.queryAtStore())).read(Win.class);
    }

    /** Undoes the redemption by this order. If that arrives later, Dibs rejects it. */
    public Win unredeem(Coupon coupon, String order) {
        return undoRedemption(coupon, Map.of("order", order));
    }

    /** Undoes only the redemption with this {@code by}. Dibs needs it if several checkouts have sent the order. */
    public Win unredeem(Coupon coupon, String by, String order) {
        return undoRedemption(coupon, Map.of("by", by, "order", order));
    }

    /** Undoes a redemption with this {@code by} that had no order. Dibs rejects the call if an order has used the coupon. */
    public Win unredeemWithoutOrder(Coupon coupon, String by) {
        return undoRedemption(coupon, Map.of("by", by));
    }

    /** Cancels an unused coupon by its code. If an order has paid for it, call {@link #refund(Coupon, String)}. */
    public Win cancel(Coupon coupon) {
        return cancel(coupon, null);
    }

    /** Staff see the reason, which is {@code customer_request}, {@code abuse}, {@code mistake} or {@code other}. */
    public Win cancel(Coupon coupon, @Nullable String reason) {
        return cancelCoupon(coupon, Maps.withOptional(Map.of(), "cancel_reason", reason)).read(Win.class);
    }

    public CampaignStatus status(String campaign) {
        return call("showStatus", Request.get("campaigns", campaign, "status")).read(CampaignStatus.class);
    }

    /** Lists what customers can choose. {@code chosen} has the choices that they have made so far. */
    public Choices choices(String campaign, Map<String, String> chosen) {
        return call("listChoices", Request.get("campaigns", campaign, "choices").withQuery(chosen)).read(Choices.class);
    }

    /**
     * Creates a campaign, or changes the settings in which the definition differs from the previous one. Needs the operator key.
     *
     * @throws RejectedException also if winners would get no row in your coupon table. Nothing is created then.
     */
    public Applied apply(Campaign campaign) {
        return apply(post(campaign.settings(), "campaigns", campaign.id(), "apply")).read(Applied.class);
    }

    /**
     * Like {@link #apply}, for the {@code .toml} or {@code .json} file of one campaign that {@code dibs campaign apply} takes.
     *
     * @throws java.io.UncheckedIOException if the file cannot be read
     */
    public Applied applyFile(Path file) {
        return apply(CampaignFile.read(file));
    }

    /** Like {@link #applyFile}, for a resource on the classpath, such as {@code campaigns/lunch.toml}. */
    public Applied applyResource(String name) {
        return apply(CampaignFile.readResource(name));
    }

    /**
     * Changes some settings of a campaign, and keeps the others. Needs the operator key.
     *
     * @throws RejectedException if existing wins prevent the change, or if winners would get no row in your coupon table
     */
    public CampaignSummary change(Change change) {
        Request request = post(change.settings(), "campaigns", change.campaign(), "change").asOperator();
        // Without the key, the dry run of a repeated removal would find nothing to remove.
        Plan.of(call("checkCampaign", null, request.withQuery(Map.of("dry_run", "true")))).logWarnings(change.campaign());
        return call("changeCampaign", request).read(CampaignSummary.class);
    }

    /** Rejects claims until you resume the campaign. Needs the operator key. */
    public CampaignSummary pause(String campaign) {
        return control("pause", campaign, Map.of());
    }

    /** Rejects claims until this time. */
    public CampaignSummary pause(String campaign, Instant until) {
        return control("pause", campaign, Map.of("until", until));
    }

    /** Ends a pause now. Needs the operator key. */
    public CampaignSummary resume(String campaign) {
        return control("resume", campaign, Map.of());
    }

    /** Ends a pause at this time. */
    public CampaignSummary resume(String campaign, Instant at) {
        return control("resume", campaign, Map.of("at", at));
    }

    /** Resumes after the problem {@code wins_may_be_missing}. These units stay unsold, for the wins that the backup lacks. */
    public CampaignSummary resumeAfterRestore(String campaign, long missingWins) {
        return control("resume", campaign, Map.of("missing_wins", missingWins));
    }

    /** Ends a campaign for good, also before its opening. Its coupons stay valid. Needs the operator key. */
    public CampaignSummary closeCampaign(String campaign) {
        return control("close", campaign, Map.of());
    }

    /** Adds coupons, and returns the new stock. Needs the operator key. */
    public long restock(String campaign, long units) {
        return restock(campaign, units, Map.of());
    }

    /** Adds coupons to one part of a campaign, such as {@code Map.of("store", "gangnam")}. */
    public long restock(String campaign, long units, Map<String, String> part) {
        return adjustStock("restock", campaign, units, part);
    }

    /** Takes away coupons that nobody has won, and returns the new stock. Needs the operator key. */
    public long reduce(String campaign, long units) {
        return reduce(campaign, units, Map.of());
    }

    public long reduce(String campaign, long units, Map<String, String> part) {
        return adjustStock("reduce", campaign, units, part);
    }

    /** Gives each round of a local day its own quantity. With 0, that day does not open. Needs the operator key. */
    public CampaignSummary setQuantity(String campaign, long quantity, LocalDate day) {
        return setQuantity(campaign, quantity, day, Map.of());
    }

    /** Gives one value its own quantity on a local day, such as {@code Map.of("store", "gangnam")}. */
    public CampaignSummary setQuantity(String campaign, long quantity, LocalDate day, Map<String, String> part) {
        return control("quantity", campaign, Map.of("quantity", quantity, "date", day.toString(), "per", part));
    }

    /** Gives a value or a round its own quantity, such as {@code Map.of("store", "gangnam")} or {@code Map.of("round", "3")}. */
    public CampaignSummary setQuantity(String campaign, long quantity, Map<String, String> part) {
        return control("quantity", campaign, Map.of("quantity", quantity, "per", part));
    }

    /** Returns the number of claims that wait to be sent, in all campaigns. */
    public int waitingClaims() {
        return batcher.waiting();
    }

    /** Returns whether the circuit breaker of any operation is open. Keep calling Dibs meanwhile, because only a call closes it. */
    public boolean isCircuitOpen() {
        return retries.circuits().isAnyOpen();
    }

    /** Closes the connections, also those of all views. Open calls fail. */
    @Override
    public void close() {
        batcher.close();
        transport.close();
    }

    private Applied apply(CampaignFile file) {
        try {
            Response response = apply(Request.post(file.content(), nextKey(), "apply").withMediaType(file.mediaType()));
            if (response.body().has("trial")) {
                throw new IllegalArgumentException(file.name() + ": dry_run is not a field of a campaign. Nothing was changed");
            }
            return response.read(Applied.class);
        } catch (RejectedException rejected) {
            throw rejected.inFile(file.name());
        }
    }

    private Response apply(Request definition) {
        Request request = definition.asOperator();
        Response dryRun = call("checkCampaign", request.asDryRun());
        boolean isUnchanged = dryRun.read(Applied.class).result() == Applied.Result.UNCHANGED;
        Plan plan = isUnchanged ? Plan.of(dryRun).only("differs_from_file") : Plan.of(dryRun);
        plan.logWarnings(dryRun.body().get("id").getAsString());

        // Even if nothing changes, the server must learn the definition that the next one is compared with.
        // That is safe to repeat, and a key would cost two commits to the journal.
        return call("applyCampaign", request.idempotencyKey(), isUnchanged ? request.withoutKey() : request);
    }

    private RefundResult refundReplacement(Payment payment, Response replaced) {
        record Successor(long currentRank, @Nullable String currentUser) {}

        Successor successor = Json.read(replaced.body(), Successor.class);
        String owner = Objects.requireNonNullElse(successor.currentUser(), payment.user());
        return refund(new Payment(payment.campaign(), owner, successor.currentRank(), payment.order()));
    }

    private Response cancelCoupon(Coupon coupon, Map<String, String> body) {
        return call("cancelCoupon", post(body, "coupons", coupon.code(), "cancel").withQuery(coupon.query()));
    }

    private long adjustStock(String operation, String campaign, long units, Map<String, String> part) {
        return control(operation, campaign, part.isEmpty() ? Map.of("units", units) : Map.of("units", units, "per", part)).stock();
    }

    private Response changeClaim(String operation, String campaign, String user, Map<String, ?> body) {
        return call(operation, post(body, "campaigns", campaign, "claims", user, operation));
    }

    private Win undoRedemption(Coupon coupon, Map<String, String> body) {
        return call("unredeem", post(body, "coupons", coupon.code(), "unredeem").withQuery(coupon.query())).read(Win.class);
    }

    private CampaignSummary control(String operation, String campaign, Map<String, ?> body) {
        return call(operation, post(body, "campaigns", campaign, operation).asOperator()).read(CampaignSummary.class);
    }

    private Request post(Map<String, ?> body, String... path) {
        return Request.post(Json.writeFields(body), nextKey(), path);
    }

    private Response call(String operation, Request request) {
        return call(operation, request.idempotencyKey(), request);
    }

    private Response call(String operation, @Nullable String key, Request request) {
        return run(operation, key, (timeLeft, call) -> transport.send(request, timeLeft, call.circuit()));
    }

    private Response run(String operation, @Nullable String key, Retries.Attempt attempt) {
        Response response = retries.run(operation, key, attempt);
        observer.accept(response);
        return response;
    }

    private String nextKey() {
        // UUID.randomUUID takes a global lock. A key must be unique, but need not be secret.
        ThreadLocalRandom random = ThreadLocalRandom.current();
        return idempotencyKey != null ? idempotencyKey : new UUID(random.nextLong(), random.nextLong()).toString();
    }
}
