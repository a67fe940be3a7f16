package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static shop.PaymentProvider.Status.PAID;
import static shop.PaymentProvider.Status.REFUNDED;

import io.dibs.ClaimResult;
import io.dibs.Coupon;
import io.dibs.Dibs;
import io.dibs.Win;
import io.dibs.test.AutoConfigureDibs;
import io.dibs.test.DibsTestServer;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.function.Consumer;
import java.util.stream.Gatherers;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.test.context.ActiveProfiles;
import shop.PaymentProvider.Notice;

/** Posts a provider's notices to the webhook. Each customer must end with a ticket and one charge, or with neither. */
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.RANDOM_PORT, properties = {
    "server.address=127.0.0.1", "spring.jpa.open-in-view=false", "dibs.timeout=90s"})
@ActiveProfiles("payments")
@Import(FakeProvider.class)
@AutoConfigureDibs(database = false)
class PaymentTest {
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    @Value("${local.server.port}") int port;
    @Autowired Dibs dibs;
    @Autowired DibsTestServer server;
    @Autowired TicketOrders orders;
    @Autowired FakeProvider provider;
    @Autowired PaymentWebhook webhook;

    @BeforeEach
    void reset() {
        server.reset();
        dibs.applyResource("campaigns/concert.toml");
    }

    @Test
    void notices_in_every_sequence_and_with_repeats_leave_a_ticket_and_one_charge_or_neither() {
        List<Purchase> purchases = Purchase.all("repeat", true);
        assertThat(purchases).hasSizeGreaterThan(1_000);
        inParallel(purchases, purchase -> {
            reserve(purchase);
            purchase.notices().forEach(this::send);
            assertThat(refundsOf(purchase)).as("%s", purchase).doesNotHaveDuplicates();
            assertThat(settle(purchase)).as("%s", purchase).isEqualTo(isFirstNoticeALastingCharge(purchase));
        });
    }

    @ParameterizedTest
    @ValueSource(ints = {0, 1})
    void notices_after_the_deadline_buy_nothing_and_undo_no_other_payment(int punctual) {
        List<Purchase> purchases = Purchase.all("late" + punctual + "-", false);
        inParallel(purchases, purchase -> {
            reserve(purchase);
            purchase.notices().stream().limit(punctual).forEach(this::send);
        });
        server.advance(Duration.ofHours(2));
        inParallel(purchases, purchase -> {
            purchase.notices().stream().skip(punctual).forEach(this::send);
            assertThat(settle(purchase)).as("%s", purchase).isEqualTo(punctual > 0 && isFirstNoticeALastingCharge(purchase));
        });
    }

    @Test
    void simultaneous_notices_leave_a_ticket_and_one_charge_or_neither() {
        inParallel(Purchase.all("together", false), purchase -> {
            reserve(purchase);
            inParallel(purchase.notices(), this::send);
            settle(purchase);
        });
    }

    @Test
    void a_refund_that_fails_is_made_when_the_notice_arrives_again() {
        Notice second = new Notice(PAID, "twice", "twice-2");
        Purchase purchase = new Purchase("twice", List.of(new Notice(PAID, "twice", "twice-1"), second));
        reserve(purchase);
        send(purchase.notices().getFirst());

        provider.failing.add(second.paymentId());
        assertThat(post(second)).isEqualTo(500);
        send(second);
        assertThat(settle(purchase)).isTrue();
    }

    @Test
    void a_used_ticket_is_not_taken_back() {
        Notice paid = new Notice(PAID, "used", "used-1");
        reserve(new Purchase("used", List.of(paid)));
        send(paid);
        TicketOrder order = orders.findById("used").orElseThrow();
        dibs.redeem(Coupon.of(order.code), "gate", null);

        assertThat(webhook.takeTicketBack(order, paid.paymentId())).isFalse();
        assertThat(orders.findById("used").orElseThrow().code).isEqualTo(order.code);
    }

    private void reserve(Purchase purchase) {
        Win reservation = ((ClaimResult.Reserved) dibs.claim("concert", purchase.member())).win();
        orders.saveAll(purchase.orderNumbers().stream().map(number -> new TicketOrder(number, reservation)).toList());
    }

    /** Sends the notices of the shop's own refunds, and checks the ticket against the charges. Returns whether there is a ticket. */
    private boolean settle(Purchase purchase) {
        List<String> refunds = refundsOf(purchase);
        purchase.having(PAID).filter(paid -> refunds.contains(paid.paymentId())).map(PaymentTest::refundOf).forEach(this::send);

        List<Notice> charges = purchase.having(PAID)
                .filter(paid -> !refunds.contains(paid.paymentId()) && !purchase.notices().contains(refundOf(paid))).toList();
        List<Win> tickets = dibs.couponsOf(purchase.member()).stream().filter(win -> win.state() == Win.State.WON).toList();
        List<String> delivered = orders.findAllById(purchase.orderNumbers()).stream()
                .map(order -> order.code).filter(Objects::nonNull).toList();

        assertThat(tickets).as("%s", purchase).map(Win::confirmingOrder).isEqualTo(charges.stream().map(Notice::paymentId).toList());
        assertThat(tickets).as("%s", purchase).map(Win::code).isEqualTo(delivered);
        return !tickets.isEmpty();
    }

    private List<String> refundsOf(Purchase purchase) {
        List<String> payments = purchase.notices().stream().map(Notice::paymentId).toList();
        return provider.refunds.stream().filter(payments::contains).toList();
    }

    private static boolean isFirstNoticeALastingCharge(Purchase purchase) {
        Notice first = purchase.notices().getFirst();
        return first.status() == PAID && !purchase.notices().contains(refundOf(first));
    }

    private static Notice refundOf(Notice paid) {
        return new Notice(REFUNDED, paid.orderNumber(), paid.paymentId());
    }

    private void send(Notice notice) {
        assertThat(post(notice)).as("%s", notice).isEqualTo(200);
    }

    private int post(Notice notice) {
        HttpRequest request = HttpRequest.newBuilder(URI.create("http://127.0.0.1:" + port + "/payments/notices"))
                .POST(HttpRequest.BodyPublishers.ofString(FakeProvider.write(notice))).build();
        return HTTP.sendAsync(request, HttpResponse.BodyHandlers.discarding()).join().statusCode();
    }

    private static <T> void inParallel(List<T> items, Consumer<T> action) {
        items.stream().gather(Gatherers.mapConcurrent(16, item -> {
            action.accept(item);
            return item;
        })).toList();
    }
}
