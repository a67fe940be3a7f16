package io.dibs;

import java.util.List;
import java.util.Map;

/** The call is rejected, and has had no effect. Repeating it does not help. */
public final class RejectedException extends DibsException {
    private final int status;
    private final String problem;
    private final String detail;
    private final Map<String, Object> fields;

    public RejectedException(int status, String problem, String detail) {
        this(status, problem, detail, Map.of());
    }

    public RejectedException(int status, String problem, String detail, Map<String, Object> fields) {
        super(problem + ": " + detail, null);
        this.status = status;
        this.problem = problem;
        this.detail = detail;
        this.fields = fields;
    }

    /** Returns the HTTP status. */
    public int getStatus() {
        return status;
    }

    /** Returns the stable name of the problem, such as {@code already_redeemed}. */
    public String getProblem() {
        return problem;
    }

    /** Returns the hazards, as names for {@link Campaign#accept}. Empty unless the problem is {@code hazardous}. */
    public List<String> getHazards() {
        return fields.get("hazards") instanceof List<?> names ? names.stream().map(String::valueOf).toList() : List.of();
    }

    /** Returns all fields of the problem by their names in the API, such as {@code obstacle}. An integer is a {@code Long}. */
    public Map<String, Object> getFields() {
        return fields;
    }

    RejectedException inFile(String name) {
        return new RejectedException(status, problem, name + ": " + detail, fields);
    }
}
