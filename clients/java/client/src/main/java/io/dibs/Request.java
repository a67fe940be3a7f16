package io.dibs;

import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.jspecify.annotations.Nullable;

/** A request to the API. One without a body is a GET. */
record Request(String target, byte @Nullable [] body, String mediaType, @Nullable String idempotencyKey, boolean isOfOperator) {
    static final String JSON = "application/json";

    static Request get(String... path) {
        return new Request(join(path), null, JSON, null, false);
    }

    static Request post(byte[] body, @Nullable String idempotencyKey, String... path) {
        return new Request(join(path), body, JSON, idempotencyKey, false);
    }

    Request withQuery(Map<String, String> parameters) {
        String query = parameters.entrySet().stream().map(each -> encode(each.getKey()) + "=" + encode(each.getValue()))
                .collect(Collectors.joining("&", "?", ""));
        return parameters.isEmpty() ? this : new Request(target + query, body, mediaType, idempotencyKey, isOfOperator);
    }

    Request asOperator() {
        return new Request(target, body, mediaType, idempotencyKey, true);
    }

    Request withMediaType(String type) {
        return new Request(target, body, type, idempotencyKey, isOfOperator);
    }

    Request withoutKey() {
        return new Request(target, body, mediaType, null, isOfOperator);
    }

    Request asDryRun() {
        return withoutKey().withQuery(Map.of("dry_run", "true"));
    }

    private static String join(String... path) {
        // A proxy would resolve these, and reach another route.
        if (Arrays.stream(path).anyMatch(Set.of("", ".", "..")::contains)) {
            throw new IllegalArgumentException("An id or a code cannot be empty, or only one or two dots");
        }
        return Arrays.stream(path).map(Request::encode).collect(Collectors.joining("/", "/v1/", ""));
    }

    private static String encode(String text) {
        return URLEncoder.encode(text, StandardCharsets.UTF_8).replace("+", "%20");
    }
}
