package shop;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class ReadmeTest {
    @ParameterizedTest
    @CsvSource({"README.md, **%d lines**", "README.ko.md, **%d줄**"})
    void the_readme_counts_the_lines_that_the_shop_added(String readme, String totalFormat) throws IOException {
        int java = readLines("src/main/java/shop/dibs").size();
        int configuration = readLines("dibs").size();
        int existing = (int) readLines("src/main/java/shop", "src/main/resources", "nginx.conf", "schema.sql", "pom.xml").stream()
                .filter(line -> line.toLowerCase(Locale.ROOT).matches(".*(dibs|kafka).*")).count();

        String text = Files.readString(Path.of(readme));
        assertThat(text.lines().filter(line -> line.matches("\\|.* \\| \\d+ \\|")).map(line -> Integer.valueOf(line.replaceAll(".* (\\d+) \\|", "$1"))))
                .containsExactly(java, configuration, existing);
        assertThat(text).contains(totalFormat.formatted(java + configuration + existing));
    }

    /** Returns the lines that are not blank. Leaves out subfolders. */
    private static List<String> readLines(String... filesOrFolders) throws IOException {
        List<String> lines = new ArrayList<>();
        for (String name : filesOrFolders) {
            try (Stream<Path> paths = Files.walk(Path.of(name), 1)) {
                for (Path file : paths.filter(Files::isRegularFile).toList()) {
                    lines.addAll(Files.readAllLines(file));
                }
            }
        }
        lines.removeIf(String::isBlank);
        return lines;
    }
}
