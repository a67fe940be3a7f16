package io.dibs.test;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;

/** The default schema of the application. MySQL calls it a database. */
record Schema(DataSource source) {
    boolean isEmpty() {
        try (var connection = source.getConnection()) {
            return listQuotedTables(connection).isEmpty();
        } catch (SQLException failure) {
            throw new IllegalStateException("Dibs cannot list the tables of the application's database", failure);
        }
    }

    void dropTables() {
        try (var connection = source.getConnection(); var statement = connection.createStatement()) {
            statement.execute("DROP TABLE " + String.join(", ", listQuotedTables(connection)));
            if (!connection.getAutoCommit()) {
                connection.commit();
            }
        } catch (SQLException failure) {
            throw new IllegalStateException("Dibs cannot drop its own tables. Grant DROP to your user, and use a new database", failure);
        }
    }

    private static List<String> listQuotedTables(Connection connection) throws SQLException {
        boolean isPostgres = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        String query = "SELECT table_name FROM information_schema.tables WHERE table_schema = "
                + (isPostgres ? "current_schema()" : "database()");
        String quote = connection.getMetaData().getIdentifierQuoteString();

        List<String> tables = new ArrayList<>();
        try (var statement = connection.createStatement(); var rows = statement.executeQuery(query)) {
            while (rows.next()) {
                tables.add(quote + rows.getString(1) + quote);
            }
        }
        return tables;
    }
}
