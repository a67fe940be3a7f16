package io.dibs;

import com.google.gson.JsonObject;
import java.util.List;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** What a dry run has found in the definition of a campaign. */
record Plan(List<Finding> mistakes) {
    private static final Logger LOG = LoggerFactory.getLogger(Dibs.class);

    record Finding(String kind, String message, String fix) {}

    /** The dry run of a write that is done already has no plan. */
    static Plan of(Response dryRun) {
        return dryRun.read(JsonObject.class).get("plan") instanceof JsonObject plan ? Json.read(plan, Plan.class) : new Plan(List.of());
    }

    Plan only(String kind) {
        return new Plan(mistakes.stream().filter(mistake -> mistake.kind().equals(kind)).toList());
    }

    void logWarnings(String campaign) {
        mistakes.forEach(mistake -> LOG.warn("Campaign {}: {} {}", campaign, mistake.message(), mistake.fix()));
    }
}
