package shop;

import static shop.PaymentProvider.Status.FAILED;
import static shop.PaymentProvider.Status.PAID;
import static shop.PaymentProvider.Status.REFUNDED;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import shop.PaymentProvider.Notice;
import shop.PaymentProvider.Status;

/** One customer's attempts to pay for a reservation, and their notices in the sequence of arrival. */
record Purchase(String member, List<Notice> notices) {
    private static final List<Status> DECLINED = List.of(FAILED);
    private static final List<Status> CHARGED = List.of(PAID);
    private static final List<Status> RETURNED = List.of(PAID, REFUNDED);
    private static final List<List<List<Status>>> ATTEMPTS = List.of(
            List.of(CHARGED), List.of(RETURNED),
            List.of(DECLINED, DECLINED), List.of(DECLINED, CHARGED), List.of(DECLINED, RETURNED),
            List.of(CHARGED, CHARGED), List.of(CHARGED, RETURNED), List.of(RETURNED, RETURNED),
            List.of(DECLINED, CHARGED, CHARGED), List.of(DECLINED, CHARGED, RETURNED));

    /** Returns a purchase for each sequence of each set of attempts. With {@code hasRepeat}, each notice in turn arrives twice. */
    static List<Purchase> all(String prefix, boolean hasRepeat) {
        List<List<Notice>> sequences = ATTEMPTS.stream()
                .flatMap(attempts -> Stream.of(noticesOf(attempts, true), noticesOf(attempts, false)))
                .flatMap(notices -> hasRepeat ? notices.stream().map(repeated -> with(notices, repeated)) : Stream.of(notices))
                .flatMap(Purchase::sequences).distinct().toList();
        return IntStream.range(0, sequences.size()).mapToObj(index -> of(prefix + index, sequences.get(index))).toList();
    }

    Stream<Notice> having(Status status) {
        return notices.stream().filter(notice -> notice.status() == status).distinct();
    }

    List<String> orderNumbers() {
        return notices.stream().map(Notice::orderNumber).distinct().toList();
    }

    private static Purchase of(String member, List<Notice> notices) {
        return new Purchase(member, notices.stream()
                .map(notice -> new Notice(notice.status(), member + notice.orderNumber(), member + notice.paymentId())).toList());
    }

    /** With one order number, a declined card also shares the payment id of the next attempt, as some providers do it. */
    private static List<Notice> noticesOf(List<List<Status>> attempts, boolean hasOneOrder) {
        List<Notice> notices = new ArrayList<>();
        for (int attempt = 0; attempt < attempts.size(); attempt++) {
            for (Status status : attempts.get(attempt)) {
                int payment = hasOneOrder && status == FAILED ? attempt + 1 : attempt;
                notices.add(new Notice(status, "-order" + (hasOneOrder ? 0 : attempt), "-payment" + payment));
            }
        }
        return notices;
    }

    private static Stream<List<Notice>> sequences(List<Notice> notices) {
        if (notices.isEmpty()) {
            return Stream.of(List.of());
        }
        return notices.stream().distinct().flatMap(last -> {
            List<Notice> others = new ArrayList<>(notices);
            others.remove(last);
            return sequences(others).map(earlier -> with(earlier, last));
        });
    }

    private static List<Notice> with(List<Notice> notices, Notice last) {
        return Stream.concat(notices.stream(), Stream.of(last)).toList();
    }
}
