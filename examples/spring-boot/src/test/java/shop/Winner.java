package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static shop.Stack.eventually;

import java.sql.Connection;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import shop.Stack.Member;
import tools.jackson.databind.JsonNode;

/** A member whose coupon is in member_coupon. */
record Winner(Stack stack, Member member, String code, long couponId) {
    static Winner add(Stack stack, int points) throws Exception {
        return add(stack, "summer", points);
    }

    static Winner add(Stack stack, String campaign, int points) throws Exception {
        Member member = stack.addMember(points);
        String code = member.jwt().post("/dibs/v1/campaigns/" + campaign + "/claims", "").json().get("code").asString();
        return new Winner(stack, member, code, awaitCoupon(member).get("id").asLong());
    }

    static JsonNode awaitCoupon(Member member) throws Exception {
        eventually(() -> assertThat(member.jwt().get("/coupons").json().size()).isOne());
        return member.jwt().get("/coupons").json().get(0);
    }

    Http.Answer order() throws Exception {
        return member.jwt().post("/orders", "{\"couponId\":" + couponId + "}");
    }

    Future<Http.Answer> orderInBackground() {
        FutureTask<Http.Answer> order = new FutureTask<>(this::order);
        new Thread(order).start();
        return order;
    }

    Http.Answer cancel(Http.Answer order) throws Exception {
        return member.jwt().post("/orders/" + order.json().get("orderNo").asString() + "/cancel", "");
    }

    /** Locks the member's points until the connection closes. An order then stops after it has used the coupon, or loaded it with JPA. */
    Connection blockPayment() throws Exception {
        Connection connection = stack.dataSource.getConnection();
        connection.setAutoCommit(false);
        connection.createStatement().execute("SELECT point FROM member WHERE id = " + member.id() + " FOR UPDATE");
        return connection;
    }

    JsonNode inDibs() throws Exception {
        return stack.admin.get("/v1/coupons/" + code).json();
    }

    String status() {
        return stack.database.sql("SELECT status FROM member_coupon WHERE id = ?").param(couponId).query(String.class).single();
    }

    void awaitStatus(String status) {
        eventually(() -> assertThat(status()).isEqualTo(status));
    }

    int points() {
        return stack.database.sql("SELECT point FROM member WHERE id = ?").param(member.id()).query(Integer.class).single();
    }

    List<String> orders() {
        return stack.database.sql("SELECT order_no FROM orders WHERE member_coupon_id = ?").param(couponId).query(String.class).list();
    }

    List<String> notifications() {
        return stack.database.sql("SELECT type FROM notification WHERE member_id = ? ORDER BY id").param(member.id()).query(String.class).list();
    }
}
