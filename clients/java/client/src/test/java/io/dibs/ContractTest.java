package io.dibs;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowableOfType;
import static org.awaitility.Awaitility.await;

import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.RecordComponent;
import java.math.BigDecimal;
import java.net.InetAddress;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.function.Function;
import org.apache.hc.client5.http.impl.InMemoryDnsResolver;
import org.jspecify.annotations.Nullable;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** Holds the client against a real server and its OpenAPI document. */
@Timeout(300)
class ContractTest {
    private static final String USER = "김 철수/+?@example.com";
    private static Node node;
    private static JsonObject document;

    @BeforeAll
    static void start(@TempDir Path data) throws IOException {
        node = Node.start(data);
        try (InputStream json = URI.create(node.url() + "/v1/openapi.json").toURL().openStream()) {
            document = Json.parseObject(new String(json.readAllBytes(), StandardCharsets.UTF_8)).orElseThrow();
        }
    }

    @AfterAll
    static void stop() {
        node.close();
    }

    @Test
    void a_day_keeps_its_own_quantity_and_a_deployment_keeps_what_staff_have_changed() {
        Campaign daily = Campaign.of("days").set("limits", List.of(Map.of("per", List.of("round"), "max", 10)))
                .set("rounds", Map.of("daily", List.of("11:00"), "zone", "Asia/Seoul", "from", "2060-03-01", "days", 3));
        try (Dibs dibs = Node.client(node.url()).build()) {
            dibs.apply(daily);
            assertThat(dibs.setQuantity("days", 0, LocalDate.of(2060, 3, 2)).stock()).isEqualTo(20);
            assertThat(dibs.setQuantity("days", 4, Map.of("round", "3")).stock()).isEqualTo(14);

            // The developer copies the new title into the definition, and staff then change it again.
            dibs.change(Change.of("days").title("Spring"));
            dibs.apply(daily.title("Spring"));
            dibs.change(Change.of("days").title("Spring week"));
            assertThat(dibs.apply(daily.title("Spring")).result()).isEqualTo(Applied.Result.UNCHANGED);
        }
    }

    @Test
    void every_backend_operation_takes_effect_once_although_its_first_response_is_lost() throws IOException {
        try (Proxy proxy = Proxy.lossy(node); Dibs dibs = Node.client(proxy.url()).build()) {
            useCoupon(dibs, reserveAndPay(dibs));
            choose(dibs);
            List<String> called = proxy.calls.stream()
                    .map(call -> call.exchange().getRequestMethod() + " " + call.exchange().getRequestURI().getRawPath()).toList();
            List<String> unused = new ArrayList<>();
            at("paths").getAsJsonObject().asMap().forEach((path, methods) -> methods.getAsJsonObject().keySet().forEach(method -> {
                String route = "(?i)" + method + " " + path.replaceAll("\\{\\w+}", "[^/]+");
                if (texts(at("paths", path, method, "tags")).contains("backend") && called.stream()
                        .noneMatch(call -> call.matches(route))) {
                    unused.add(at("paths", path, method, "operationId").getAsString());
                }
            }));
            assertThat(unused).as("a single claim is a batch of one").containsExactly("claim");
        }
    }

    @Test
    void a_hazard_is_rejected_until_it_is_accepted(@TempDir Path data) throws IOException {
        try (Node server = Node.start(data); Dibs dibs = Node.client(server.url()).build()) {
            Map<String, Object> rounds = Map.of("every_seconds", 3600, "count", 2);
            Campaign campaign = Campaign.of("hourly", 5).set("rounds", rounds);
            assertThatThrownBy(() -> dibs.apply(campaign.allowExistingRows())).hasMessageContaining("accept(name)")
                    .hasFieldOrPropertyWithValue("hazards", List.of("stock_in_first_round"));
            assertThatThrownBy(() -> dibs.apply(campaign.accept("typo"))).hasMessageContaining("is no hazard");
            dibs.apply(campaign.accept("stock_in_first_round").accept("never_erased"));

            dibs.apply(Campaign.of("once", 5).opensAt(Instant.now().plus(Duration.ofDays(1))));
            Change change = Change.of("once").set("rounds", rounds);
            assertThatThrownBy(() -> dibs.change(change)).hasFieldOrPropertyWithValue("problem", "hazardous");
            dibs.change(change.accept("stock_in_first_round"));
        }
    }

    @Test
    void a_server_without_a_key_says_why_it_rejects_another_host_name(@TempDir Path data) throws IOException {
        InMemoryDnsResolver names = new InMemoryDnsResolver();
        names.add("dibs.test", InetAddress.getByName("127.0.0.1"));
        try (Node server = Node.startWithoutKey(data);
                Dibs dibs = Node.client(server.url().replace("127.0.0.1", "dibs.test")).resolver(names).build()) {
            assertThatThrownBy(() -> dibs.claim("c", 1)).hasMessageContainingAll("serves only localhost", "--admin-key");
        }
    }

    private static Win reserveAndPay(Dibs dibs) {
        Instant later = Instant.now().plus(Duration.ofDays(9));
        dibs.apply(Campaign.of("seat", 1).title("좌석").reserveFor(Duration.ofMinutes(10)).waitlist(1).closesAt(later).validDays(3)
                .data("n", 17));
        assertThat(dibs.findClaim("seat", USER)).isEmpty();
        Win held = ((ClaimResult.Reserved) dibs.claim("seat", USER)).win();
        assertThat(dibs.claim("seat", 2)).isEqualTo(new ClaimResult.Waitlisted(1));
        assertThat(((ClaimResult.Rejected) dibs.claim("seat", 3)).reason()).isEqualTo(ClaimResult.Reason.SOLD_OUT);
        assertThat(dibs.cancelLatest("seat", "2")).isEmpty();
        assertThat(dibs.restock("seat", 4)).isEqualTo(5);
        assertThat(dibs.reduce("seat", 2)).isEqualTo(3);
        assertThat(dibs.status("seat").state()).isEqualTo(CampaignStatus.State.OPEN);
        assertThat(dibs.extend(held, Duration.ofMinutes(30)).confirmBy()).isAfter(held.confirmBy());
        return ((ConfirmResult.Confirmed) dibs.confirm(Payment.of(held, "order-1"))).win();
    }

    private static void useCoupon(Dibs dibs, Win win) {
        assertThat(dibs.claim("seat", USER)).isInstanceOf(ClaimResult.AlreadyWon.class);
        assertThat(dibs.couponsOf(USER)).extracting(Win::data).containsExactly(Map.of("n", 17L));
        assertThat(dibs.findCoupon(Coupon.of(win.code()).ownedBy("other"))).isEmpty();
        Coupon coupon = Coupon.of(win.code()).ownedBy(USER).inCampaign("seat").atStore("web");
        assertThat(dibs.redeem(coupon, "web", "order-2").state()).isEqualTo(Win.State.REDEEMED);
        assertThatThrownBy(() -> dibs.redeem(coupon, "web", "order-3")).hasFieldOrPropertyWithValue("problem", "already_redeemed");
        assertThat(dibs.unredeem(coupon, "order-2").state()).isEqualTo(Win.State.WON);
        assertThat(dibs.detailed(client -> client.cancel(coupon, "abuse")).fields()).containsEntry("cancel_reason", "abuse");
        assertThat(((ClaimResult.Rejected) dibs.findClaim("seat", USER).orElseThrow()).reason()).isEqualTo(ClaimResult.Reason.CANCELLED);
    }

    private static void choose(Dibs dibs) {
        Map<String, List<String>> sizes = Map.of("size", List.of("S", "M"));
        dibs.apply(Campaign.of("shirt", 9).set("choices", sizes).set("max_quantity", 2).perUserLimit(4));
        Win win = ((ClaimResult.Won) dibs.claim("shirt", Claim.of(1).choice("size", "M").quantity(2).fact("grade", "vip"))).win();
        assertThat(List.of(win.rank(), win.quantity(), win.choice())).isEqualTo(List.of(1L, 2, Map.of("size", "M")));
        assertThat(dibs.choices("shirt", Map.of()).choices()).isEqualTo(sizes);
        assertThat(dibs.choices("shirt", Map.of()).remaining()).isEqualTo(Map.of("size", List.of(7L, 7L)));
        assertThat(dibs.availability("shirt", 1).remaining()).isEqualTo(7);
        assertThat(dibs.cancel(win).state()).isEqualTo(Win.State.CANCELLED);
        Instant opening = Instant.parse("2099-01-01T00:00:00Z");
        dibs.apply(Campaign.of("later", 1).opensAt(opening).validUntil(opening.plusSeconds(60)));
        assertThat(((ClaimResult.Rejected) dibs.claim("later", 1)).opensAt()).isEqualTo(opening);
        dibs.apply(Campaign.of("paced", 9).set("pace_per_minute", 0));
        assertThat(dibs.claim("paced", 1)).isInstanceOf(ClaimResult.Queued.class);
    }

    @Test
    void a_second_claim_finds_the_reservation_and_is_never_won_although_responses_are_lost() throws IOException {
        try (Proxy proxy = Proxy.lossy(node); Dibs dibs = Node.client(proxy.url()).build()) {
            dibs.apply(Campaign.of("shoes", 9).set("choices", Map.of("size", List.of("260", "270"))).reserveFor(Duration.ofHours(1)));
            Claim small = Claim.of(7).choice("size", "260");
            Claim large = Claim.of(7).choice("size", "270");
            Win held = ((ClaimResult.Reserved) dibs.claim("shoes", small)).win();

            assertThat(((ClaimResult.Reserved) dibs.claim("shoes", small)).win().rank()).isEqualTo(held.rank());
            ClaimResult.Rejected rejected = (ClaimResult.Rejected) dibs.claim("shoes", large);
            assertThat(rejected.reason()).isEqualTo(ClaimResult.Reason.LIMIT_REACHED);
            assertThat(rejected.win().rank()).isEqualTo(held.rank());
            assertThat(dibs.availability("shoes", large))
                    .isEqualTo(new Availability(false, false, Availability.Refusal.LIMIT_REACHED, 8, null, List.of(rejected.win())));

            dibs.confirm(Payment.of(held, "order-1"));
            assertThat(dibs.claim("shoes", small)).isInstanceOf(ClaimResult.AlreadyWon.class);
        }
    }

    @Test
    void every_problem_of_the_document_is_classified() {
        assertThat(texts(at("components", "schemas", "Problem", "properties", "type", "x-extensible-enum"))).isNotEmpty()
                .filteredOn(type -> ResponseKind.ofProblem(type.replace("urn:dibs:problem:", "")) == null)
                .as("problems that ResponseKind lacks").isEmpty();
    }

    @Test
    void a_campaign_is_changed_paused_resumed_and_closed_although_responses_are_lost() throws IOException {
        Instant later = Instant.now().plus(Duration.ofDays(9)).truncatedTo(ChronoUnit.SECONDS);
        try (Proxy proxy = Proxy.lossy(node); Dibs dibs = Node.client(proxy.url()).build()) {
            Campaign campaign = Campaign.of("life", 2).closesAt(null);
            assertThat(dibs.apply(campaign).result()).isEqualTo(Applied.Result.CREATED);
            dibs.claim("life", 1);
            dibs.claim("life", 2);
            dibs.restock("life", 1);
            assertThat(dibs.apply(campaign).totalStock()).isEqualTo(3);
            assertThat(dibs.change(Change.of("life").stock(5).closesAt(later))).extracting("stock", "remaining", "closesAt")
                    .containsExactly(5L, 3L, later);
            assertThat(dibs.change(Change.of("life").closesAt(null).replaceData(Map.of("policy_id", 7))).closesAt()).isNull();
            assertThat(catchThrowableOfType(RejectedException.class, () -> dibs.change(Change.of("life").stock(1))).getFields())
                    .containsEntry("obstacle", "taken").containsEntry("taken", 2L);
            assertThat(dibs.pause("life", later).reopensAt()).isEqualTo(later);
            assertThat(dibs.pause("life").state()).isEqualTo(CampaignSummary.State.PAUSED);
            assertThat(dibs.resume("life", later).reopensAt()).isEqualTo(later);
            assertThat(dibs.resume("life").state()).isEqualTo(CampaignSummary.State.OPEN);
            assertThat(dibs.closeCampaign("life").state()).isEqualTo(CampaignSummary.State.CLOSED);
            assertThat(dibs.cancelLatest("life", "2").map(Win::rank)).contains(2L);
        }
    }

    @Test
    void a_refund_names_the_checkout_and_data_takes_amounts_and_times() {
        LocalDateTime time = LocalDateTime.of(2030, 5, 1, 9, 0);
        try (Dibs dibs = Node.client(node.url()).build()) {
            dibs.apply(Campaign.of("tea", 1).data("rate", new BigDecimal("12.50")).data("amount", new BigDecimal("3000.00"))
                    .data("day", time.toLocalDate()).data("local", time).data("zoned", time.atZone(ZoneId.of("Asia/Seoul"))));
            Win win = ((ClaimResult.Won) dibs.claim("tea", 1)).win();
            assertThat(win.data()).isEqualTo(Map.of("rate", "12.5", "amount", 3000L,
                    "day", "2030-05-01", "local", "2030-05-01T09:00:00", "zoned", "2030-05-01T00:00:00Z"));
            Coupon coupon = Coupon.of(win.code());
            dibs.redeem(coupon, "page", "A-1");
            assertThatThrownBy(() -> dibs.redeem(coupon, "webhook", "A-1")).isInstanceOf(RejectedException.class);
            assertThatThrownBy(() -> dibs.unredeemWithoutOrder(coupon, "page")).hasMessageContaining("Send the order");
            assertThat(dibs.unredeem(coupon, "page", "A-1").state()).isEqualTo(Win.State.WON);
            dibs.redeem(coupon, "store", null);
            assertThat(dibs.unredeemWithoutOrder(coupon, "store").state()).isEqualTo(Win.State.WON);
        }
    }

    @Test
    void polling_tells_each_state_apart() throws IOException {
        try (Dibs dibs = Node.client(node.url()).build()) {
            dibs.apply(Campaign.of("poll", 1).set("intake_topic", "requests"));
            dibs.claim("poll", 1);
            assertThat(dibs.poll("poll", "1")).isInstanceOf(PollResult.Found.class);
            assertThat(dibs.poll("poll", "2")).isEqualTo(new PollResult.Pending());
            dibs.closeCampaign("poll");
            await().forever().until(() -> dibs.poll("poll", "2") instanceof PollResult.Rejected);
            assertThat(dibs.poll("poll", "2")).isEqualTo(new PollResult.Rejected(PollResult.Verdict.CLOSED, null));
            assertThat(dibs.findClaim("poll", "2")).isEmpty();
        }
        try (Proxy drawn = new Proxy(call -> new Proxy.Reply(404, "{\"type\":\"urn:dibs:problem:no_claim\",\"draw_entry\":\"ab\"}"));
                Dibs dibs = Node.client(drawn.url()).build()) {
            assertThat(dibs.poll("poll", "2")).isEqualTo(new PollResult.LostDraw("ab"));
        }
    }

    @Test
    void fields_constants_limits_and_version_are_those_of_the_document() throws IOException {
        for (Class<?> type : List.of(
                Win.class, Availability.class, CampaignStatus.class, Choices.class, Applied.class, CampaignSummary.class)) {
            String schemaName = type == CampaignSummary.class ? "Campaign" : type.getSimpleName();
            for (RecordComponent field : type.getRecordComponents()) {
                String name = field.getName().replaceAll("[A-Z]", "_$0").toLowerCase(Locale.ROOT);
                JsonElement schema = at("components", "schemas", schemaName, "properties", name);
                assertThat(schema).as(name).isNotNull();
                boolean isOptional = field.getAnnotatedType().isAnnotationPresent(Nullable.class) || field.getType() == boolean.class;
                assertThat(isOptional || texts(at("components", "schemas", schemaName, "required")).contains(name))
                        .as(name).isTrue();
                if (field.getType().isEnum()) {
                    assertThat(schema.getAsJsonObject().getAsJsonArray("enum"))
                            .noneMatch(value -> Json.read(value, field.getType()).toString().equals("UNRECOGNIZED"));
                }
            }
        }
        assertThat(at("components", "schemas", "ClaimBatch", "properties", "claims", "maxItems").getAsInt())
                .isEqualTo(ClaimBatcher.MAX_CLAIMS);
        assertThat(Files.readString(Path.of("pom.xml")))
                .contains("<version>" + at("info", "version").getAsString() + "</version></parent>");
    }

    @Test
    void fields_verdicts_and_problems_of_a_newer_server_break_nothing() throws IOException {
        Proxy.Handler newer = call -> new Proxy.Reply(200, call.forward(node).body().replace("\"rank\"", "\"colour\":{\"a\":[1]},\"rank\"")
                .replace("already_won", "gifted").replace("sold_out", "embargoed"));
        try (Proxy proxy = new Proxy(newer); Dibs dibs = Node.client(proxy.url()).build()) {
            dibs.apply(Campaign.of("newer", 1));
            assertThat(dibs.claim("newer", 1)).isInstanceOf(ClaimResult.Won.class);
            assertThat(dibs.claim("newer", 1)).isEqualTo(new ClaimResult.Unrecognized("gifted"));
            assertThat(((ClaimResult.Rejected) dibs.claim("newer", 2)).reason()).isEqualTo(ClaimResult.Reason.UNRECOGNIZED);
            assertThat(dibs.status("newer").state()).isEqualTo(CampaignStatus.State.UNRECOGNIZED);
        }
    }

    @Test
    void a_real_webhook_is_verified_and_a_changed_one_is_not(@TempDir Path data) throws IOException {
        String secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n";
        String file = Files.writeString(data.resolve("secret"), secret).toString();
        try (Proxy shop = new Proxy(call -> new Proxy.Reply(200, ""));
                Node sender = Node.start(data.resolve("data"), "--events", shop.url(), "--webhook-secret-file", file);
                Dibs dibs = Node.client(sender.url()).build()) {
            dibs.apply(Campaign.of("c", 5).title("여름"));
            await().forever().until(() -> !shop.calls.isEmpty());
            Proxy.Call call = shop.calls.get(0);
            Function<String, WebhookVerifier.Event> verify = body ->
                    new WebhookVerifier(secret).verify(body.getBytes(StandardCharsets.UTF_8), call.exchange()
                            .getRequestHeaders()::getFirst);
            assertThat(verify.apply(call.body()).data()).containsEntry("title", "여름").containsEntry("stock", 5L);
            assertThat(verify.apply(call.body()).coupon()).isEmpty();
            assertThatThrownBy(() -> verify.apply(call.body().replace("여름", "겨울"))).isInstanceOf(RejectedException.class);
            assertThatThrownBy(() -> new WebhookVerifier(secret).verify(new byte[0], name -> null)).isInstanceOf(RejectedException.class);
        }
    }

    private static JsonElement at(String... path) {
        JsonElement found = document;
        for (String name : path) {
            found = found.getAsJsonObject().get(name);
        }
        return found;
    }

    private static List<String> texts(JsonElement array) {
        return array.getAsJsonArray().asList().stream().map(JsonElement::getAsString).toList();
    }
}
