package shop;

import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.http.HttpHeaders;

/** A provider that records the refunds that the shop asks for. A notice is its three fields, with spaces between them. */
class FakeProvider implements PaymentProvider {
    final List<String> refunds = new CopyOnWriteArrayList<>();
    /** The refunds that a real provider would make. */
    final Map<String, String> refundsByKey = new ConcurrentHashMap<>();
    /** The payments whose next refund fails. */
    final Set<String> failing = ConcurrentHashMap.newKeySet();

    static String write(Notice notice) {
        return notice.status() + " " + notice.orderNumber() + " " + notice.paymentId();
    }

    @Override
    public Notice verify(byte[] body, HttpHeaders headers) {
        String[] fields = new String(body, StandardCharsets.UTF_8).split(" ");
        return new Notice(Status.valueOf(fields[0]), fields[1], fields[2]);
    }

    @Override
    public void refund(String paymentId, String idempotencyKey) {
        if (failing.remove(paymentId)) {
            throw new IllegalStateException("The provider is down");
        }
        refunds.add(paymentId);
        refundsByKey.putIfAbsent(idempotencyKey, paymentId);
    }
}
