package io.dibs;

import static java.nio.charset.StandardCharsets.UTF_16BE;
import static java.nio.charset.StandardCharsets.UTF_16LE;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalTime;
import java.time.ZoneId;
import java.util.List;
import java.util.Map;
import java.util.jar.JarEntry;
import java.util.jar.JarOutputStream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** A file and the typed methods give a real server the same definition. */
@Timeout(300)
class DefinitionTest {
    private static final String TOML = """
            id = "lunch"
            title = "점심"
            zone = "Asia/Seoul"
            rounds = { daily = ["10:00"], from = 2060-05-01, days = 7, except = [2060-05-05] }
            limits = [{ per = ["round"], max = 100 }, { per = ["user", "round"], max = 1 }]
            valid_days = 3
            data = { policy_id = 18 }
            """;
    private static final String JSON = """
            {"id": "lunch", "title": "점심", "zone": "Asia/Seoul", "valid_days": 3, "data": {"policy_id": 18},
             "rounds": {"daily": ["10:00"], "from": "2060-05-01", "days": 7, "except": ["2060-05-05"]},
             "limits": [{"per": ["round"], "max": 100}, {"per": ["user", "round"], "max": 1}]}
            """;
    private static final LocalDate FIRST_DAY = LocalDate.of(2060, 5, 1);
    private static final ZoneId SEOUL = ZoneId.of("Asia/Seoul");
    private static Node node;
    private static Dibs dibs;

    @TempDir Path folder;

    @BeforeAll
    static void start(@TempDir Path data) throws IOException {
        node = Node.start(data);
        dibs = Node.client(node.url()).build();
    }

    @AfterAll
    static void stop() {
        dibs.close();
        node.close();
    }

    @Test
    void a_file_means_the_same_as_the_typed_campaign_however_it_was_saved() throws IOException {
        Campaign lunch = Campaign.of("lunch").title("점심").zone(SEOUL)
                .rounds(Rounds.daily(FIRST_DAY, 7, LocalTime.of(10, 0)).except(LocalDate.of(2060, 5, 5)))
                .limits(Limit.of(100).per("round"), Limit.of(1).per("user", "round")).validDays(3).data("policy_id", 18);
        assertThat(dibs.apply(lunch).result()).isEqualTo(Applied.Result.CREATED);

        for (var file : Map.of("lunch.toml", TOML, "LUNCH.JSON", JSON).entrySet()) {
            assertThat(apply(file.getKey(), file.getValue(), UTF_8).result()).isEqualTo(Applied.Result.UNCHANGED);
            for (Charset charset : List.of(UTF_8, UTF_16LE, UTF_16BE)) {
                String saved = "\uFEFF" + file.getValue().replace("\n", "\r\n");
                assertThat(apply(file.getKey(), saved, charset).result()).as("%s", charset).isEqualTo(Applied.Result.UNCHANGED);
            }
        }
        assertThat(apply("lunch.toml", TOML.replace("100", "50"), UTF_8).result()).isEqualTo(Applied.Result.CHANGED);
        assertThat(dibs.change(Change.of("lunch").title("Lunch")).stock()).isEqualTo(300);
    }

    @Test
    void a_resource_is_read_from_a_jar() throws IOException {
        Path jar = folder.resolve("shop.jar");
        try (JarOutputStream content = new JarOutputStream(Files.newOutputStream(jar))) {
            content.putNextEntry(new JarEntry("campaigns/packed.toml"));
            content.write("id = 'packed'\nstock = 5".getBytes(UTF_8));
        }
        ClassLoader original = Thread.currentThread().getContextClassLoader();
        try (URLClassLoader application = new URLClassLoader(new URL[] {jar.toUri().toURL()})) {
            Thread.currentThread().setContextClassLoader(application);
            assertThat(dibs.applyResource("campaigns/packed.toml").result()).isEqualTo(Applied.Result.CREATED);
            assertThat(dibs.applyResource("/campaigns/packed.toml").result()).isEqualTo(Applied.Result.UNCHANGED);
        } finally {
            Thread.currentThread().setContextClassLoader(original);
        }
    }

    @Test
    void an_error_names_the_file_and_the_cause() {
        assertRejected("a.toml", "id = 'bad'\nstock = ", UTF_8, "line 2");
        assertRejected("a.toml", "id = 'bad'\nstok = 5", UTF_8, "stok");
        assertRejected("a.toml", "stock = 5", UTF_8, "id");
        assertRejected("a.toml", "id = 'bad'\nstock = 5\ntitle = '점심'", Charset.forName("EUC-KR"), "UTF-8");
        assertRejected("a.toml", "id = 'bad'\nstock = 5\ndry_run = true", UTF_8, "dry_run");
        assertRejected("a.json", "{\"id\":\"bad\",\"stock\":5,\"stock\":500}", UTF_8, "stock");
        assertRejected("a.json", "[{\"id\":\"bad\",\"stock\":5}]", UTF_8, "object");
        assertRejected("a.yaml", "id: bad", UTF_8, ".toml or .json");
        assertRejected("a.toml", "#".repeat(CampaignFile.MAX_BYTES + 1), UTF_8, "1 MiB");
        assertThatThrownBy(() -> dibs.applyResource("none.toml")).isInstanceOf(UncheckedIOException.class)
                .hasMessageContainingAll("none.toml", "classpath");
        assertThatThrownBy(() -> dibs.status("bad")).hasFieldOrPropertyWithValue("problem", "unknown_campaign");
    }

    @Test
    void a_change_sets_the_calendar_and_returns_a_setting_to_its_default() {
        Instant end = Instant.parse("2070-01-01T00:00:00Z");
        dibs.apply(Campaign.of("week", 5).opensAt(Instant.parse("2059-01-01T00:00:00Z")).closesAt(end));
        // The first day is a Saturday.
        Rounds mondays = Rounds.daily(FIRST_DAY, 7, LocalTime.of(9, 0), LocalTime.of(18, 30))
                .weekdays(DayOfWeek.MONDAY).openFor(Duration.ofHours(1));

        Change change = Change.of("week").zone(SEOUL).rounds(mondays).limits(Limit.of(10).per("round"))
                .unset("stock", "opens_at", "closes_at");
        Detailed<CampaignSummary> changed = dibs.detailed(client -> client.change(change));
        assertThat(changed.result()).extracting("stock", "opensAt", "closesAt")
                .containsExactly(20L, Instant.parse("2060-05-03T00:00:00Z"), null);
        assertThat(changed.fields()).extracting("definition.rounds.open_seconds").isEqualTo(3600L);
    }

    @Test
    void a_change_of_one_limit_or_holiday_keeps_the_others() {
        Rounds week = Rounds.daily(FIRST_DAY, 7, LocalTime.of(10, 0)).except(FIRST_DAY.plusDays(1), FIRST_DAY.plusDays(2));
        dibs.apply(Campaign.of("edited").zone(SEOUL).rounds(week).limits(Limit.of(40).per("round"),
                Limit.of(1).per("user", "round"), Limit.of(3).per("user"), Limit.of(2).per("user").countingWins()));
        assertThatThrownBy(() -> dibs.change(Change.of("edited").limits(Limit.of(60).per("round")))).hasMessageContaining("would lose");

        Change change = Change.of("edited").setLimit(Limit.of(60).per("round")).removeLimit("user").removeLimitOfWins("user")
                .addLimit(Limit.of(2).per("user", "week")).addHolidays(FIRST_DAY.plusDays(3)).removeHolidays(FIRST_DAY.plusDays(1));
        Dibs withKey = dibs.withIdempotencyKey("edit-1");
        withKey.change(change);
        assertThat(withKey.detailed(client -> client.change(change)).fields())
                .extracting("definition.rounds.except", "definition.limits")
                .containsExactly(List.of("2060-05-03", "2060-05-04"),
                        List.of(Map.of("per", List.of("round"), "max", 60L), Map.of("per", List.of("user", "round"), "max", 1L),
                                Map.of("per", List.of("user", "week"), "max", 2L)));
    }

    @Test
    void a_limit_has_other_maximums_on_weekdays_and_dates() {
        // The first day is a Saturday, and each day has two rounds.
        Limit perRound = Limit.of(1).per("round").on(DayOfWeek.SUNDAY, 10).on(FIRST_DAY.plusDays(2), 100)
                .on(FIRST_DAY.atTime(14, 0), 1000);
        assertThat(perRound.fields().get("max"))
                .isEqualTo(Map.of("by", "round", "sun", 10L, "2060-05-03", 100L, "2060-05-01T14:00", 1000L, "*", 1L));

        dibs.apply(Campaign.of("dates").zone(SEOUL).rounds(Rounds.daily(FIRST_DAY, 3, LocalTime.of(10, 0), LocalTime.of(14, 0)))
                .limits(perRound, Limit.of(1).per("user", "week")));
        assertThat(dibs.change(Change.of("dates").title("Dates")).stock()).isEqualTo(1 + 1000 + 2 * 10 + 2 * 100);
    }

    @Test
    void a_campaign_says_who_claims_and_which_choice_is_its_store() {
        dibs.apply(Campaign.of("pickup", 5).set("choices", Map.of("pickup", List.of("gangnam", "mapo")))
                .storeChoice("pickup").customersClaim(true));
        Win win = ((ClaimResult.Won) dibs.claim("pickup", Claim.of(1).choice("pickup", "mapo"))).win();
        assertThatThrownBy(() -> dibs.redeem(Coupon.of(win.code()).atStore("busan"), "pos", null))
                .hasFieldOrPropertyWithValue("problem", "wrong_store");

        assertThat(dibs.detailed(client -> client.change(Change.of("pickup").title("Pickup"))).fields())
                .extractingByKey("definition").hasFieldOrPropertyWithValue("customers_claim", true);
        assertThat(dibs.detailed(client -> client.change(Change.of("pickup").customersClaim(false))).fields())
                .extractingByKey("definition").hasFieldOrPropertyWithValue("customers_claim", false);
    }

    private void assertRejected(String name, String text, Charset charset, String cause) {
        assertThatThrownBy(() -> apply(name, text, charset)).hasMessageContainingAll(name, cause);
    }

    private Applied apply(String name, String text, Charset charset) throws IOException {
        return dibs.applyFile(Files.writeString(folder.resolve(name), text, charset));
    }
}
