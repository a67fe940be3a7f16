package io.dibs;

import java.util.List;
import java.util.Map;
import org.jspecify.annotations.Nullable;

/**
 * What customers can choose. Each map has the values of a choice under its name, such as the stores under {@code store}.
 *
 * @param remaining the units of each value in the open or the next round, in the order of {@code choices}
 */
public record Choices(
        Map<String, List<String>> choices, Map<String, List<Long>> remaining, Map<String, List<String>> soldOut,
        @Nullable Map<String, List<String>> paused, @Nullable Map<String, List<String>> closed, int maxQuantity) {}
