package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.dibs.Campaign;
import io.dibs.Dibs;
import io.dibs.spring.DibsCustomizer;
import jakarta.servlet.Filter;
import java.io.Closeable;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.security.authentication.TestingAuthenticationToken;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.core.context.SecurityContextHolder;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.security.web.authentication.AnonymousAuthenticationFilter;
import org.springframework.web.servlet.function.RouterFunction;
import org.springframework.web.servlet.function.RouterFunctions;
import org.springframework.web.servlet.function.ServerResponse;

/** Runs the shop on Tomcat under 40 claims a second, while Dibs fails. clients/java/check provides its program and database. */
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT, properties = {
    "server.address=127.0.0.1", "spring.datasource.url=${LOG_URL}", "spring.jpa.open-in-view=false", "dibs.key=" + FaultyDibs.KEY})
@Timeout(900)
class OutageIT {
    private static final int TOMCAT_THREADS = 200;
    private static final Duration PATIENCE = Duration.ofMinutes(2);
    private static volatile FaultyDibs server;

    private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    private final AtomicLong claims = new AtomicLong();
    private final Map<Long, String> responses = new ConcurrentHashMap<>();
    @Value("${local.server.port}") int port;
    @Autowired Dibs dibs;
    @Autowired MemberCoupons coupons;

    @TestConfiguration
    static class RestOfTheShop {
        @Bean
        DibsCustomizer address() {
            return builder -> builder.urls(() -> List.of(server.url()));
        }

        @Bean
        RouterFunction<ServerResponse> home() {
            return RouterFunctions.route().GET("/", request -> ServerResponse.ok().body("home")).build();
        }

        @Bean
        SecurityFilterChain login(HttpSecurity security) throws Exception {
            Filter signIn = (request, response, chain) -> {
                String id = request.getParameter("member");
                if (id != null) {
                    LoginMember member = new LoginMember(Long.parseLong(id));
                    SecurityContextHolder.getContext().setAuthentication(new TestingAuthenticationToken(member, null));
                }
                chain.doFilter(request, response);
            };
            return security.csrf(csrf -> csrf.disable()).addFilterBefore(signIn, AnonymousAuthenticationFilter.class).build();
        }
    }

    @Test
    void the_shop_stays_up_through_each_fault_and_every_winner_has_a_row(@TempDir Path data) throws IOException {
        ScheduledExecutorService customers = Executors.newSingleThreadScheduledExecutor();
        try (FaultyDibs started = new FaultyDibs(data, System.getenv("LOG_URL"))) {
            server = started;
            dibs.apply(Campaign.of("welcome", 100_000).data("policy_id", 17));
            customers.scheduleAtFixedRate(this::claim, 0, 25, TimeUnit.MILLISECONDS);
            awaitNewWinners("the start");
            for (FaultyDibs.Fault fault : FaultyDibs.Fault.values()) {
                survive(fault);
            }
            customers.shutdown();
            await().atMost(PATIENCE).until(() -> customers.isTerminated() && openRequests() == 0);
            assertThat(responses.values()).containsOnly("WON", "TRY_AGAIN");
            await().atMost(PATIENCE).untilAsserted(() ->
                    assertThat(coupons.findAll()).map(coupon -> coupon.memberId).doesNotHaveDuplicates().containsAll(winners()));
        } finally {
            customers.shutdownNow();
        }
    }

    private void survive(FaultyDibs.Fault fault) throws IOException {
        Closeable outage = server.inject(fault);
        try (outage) {
            long enoughForEveryThread = claims.get() + TOMCAT_THREADS;
            await("free threads with " + fault).atMost(PATIENCE)
                    .until(() -> claims.get() > enoughForEveryThread && openRequests() < TOMCAT_THREADS / 10);
            assertThat(dibs.isCircuitOpen()).as(fault.name()).isTrue();
            assertThat(send("GET", "/").join()).isEqualTo("home");
        }
        awaitNewWinners(fault.name());
    }

    private void awaitNewWinners(String after) {
        int before = winners().size();
        await("wins after " + after).atMost(PATIENCE).until(() -> winners().size() > before + 20 && !dibs.isCircuitOpen());
    }

    /** Each of them holds a thread of Tomcat, or waits for one. */
    private long openRequests() {
        return claims.get() - responses.size();
    }

    private List<Long> winners() {
        return responses.keySet().stream().filter(member -> responses.get(member).equals("WON")).toList();
    }

    private void claim() {
        long member = claims.incrementAndGet();
        send("POST", "/coupons/welcome?member=" + member).thenAccept(text -> responses.put(member, text));
    }

    private CompletableFuture<String> send(String method, String path) {
        HttpRequest request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + path))
                .method(method, HttpRequest.BodyPublishers.noBody()).build();
        return http.sendAsync(request, HttpResponse.BodyHandlers.ofString())
                .thenApply(HttpResponse::body).exceptionally(Throwable::toString);
    }
}
