package io.dibs;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Locale;
import java.util.Objects;

/** A campaign's file as it was saved. The server decodes and parses it, so it means the same as on the command line. */
record CampaignFile(String name, String mediaType, byte[] content) {
    /** The server accepts no larger body. */
    static final int MAX_BYTES = 1 << 20;

    private interface Source {
        InputStream open() throws IOException;
    }

    static CampaignFile read(Path file) {
        return read(file.toString(), () -> Files.newInputStream(file));
    }

    static CampaignFile readResource(String name) {
        // With Spring's DevTools or in a servlet container, the library's own loader does not see the application.
        ClassLoader loader = Objects.requireNonNullElse(Thread.currentThread().getContextClassLoader(), Dibs.class.getClassLoader());
        return read(name, () -> {
            InputStream resource = loader.getResourceAsStream(name.startsWith("/") ? name.substring(1) : name);
            if (resource == null) {
                throw new FileNotFoundException("it is not on the classpath");
            }
            return resource;
        });
    }

    private static CampaignFile read(String name, Source source) {
        String mediaType = switch (name.substring(name.lastIndexOf('.') + 1).toLowerCase(Locale.ROOT)) {
            case "toml" -> "application/toml";
            case "json" -> Request.JSON;
            default -> throw new IllegalArgumentException(name + ": the name of a campaign's file must end in .toml or .json");
        };

        try (InputStream stream = source.open()) {
            byte[] content = stream.readNBytes(MAX_BYTES + 1);
            if (content.length > MAX_BYTES) {
                throw new IllegalArgumentException(name + ": a campaign's file can have at most 1 MiB");
            }
            return new CampaignFile(name, mediaType, content);
        } catch (IOException failure) {
            throw new UncheckedIOException("Cannot read " + name + ": " + failure, failure);
        }
    }
}
