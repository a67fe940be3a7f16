package io.dibs;

import java.util.List;
import java.util.Map;

/**
 * The result of {@link Dibs#detailed}. Fields have their names of the HTTP API, and an integer is a {@code Long}.
 *
 * @param responses the body of each response, such as each page of a list
 */
public record Detailed<T>(T result, List<Map<String, Object>> responses) {
    /** Returns the fields of the last response. */
    public Map<String, Object> fields() {
        return responses.getLast();
    }
}
