//! What differs between the databases.

/// The SQL that a database understands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// MySQL.
    Mysql,
    /// MariaDB. It understands MySQL's statements and a few more.
    MariaDb,
    /// SQLite.
    Sqlite,
}

impl Dialect {
    /// Whether this is MySQL or MariaDB.
    pub fn is_mysql(self) -> bool {
        matches!(self, Dialect::Mysql | Dialect::MariaDb)
    }

    /// Quotes the name of a schema, table or column.
    pub fn quote(self, name: &str) -> String {
        // SQLite reads an unknown name in double quotes as a string.
        let quote = if self == Dialect::Postgres { "\"" } else { "`" };
        format!("{quote}{}{quote}", name.replace(quote, &quote.repeat(2)))
    }

    /// Quotes a string. Use a parameter instead, except in scripts, and in statements that people read.
    pub fn quote_text(self, text: &str) -> String {
        let quoted = text.replace('\'', "''");
        match self {
            // In this form, a backslash does not depend on `standard_conforming_strings`.
            Dialect::Postgres if text.contains('\\') => format!("E'{}'", quoted.replace('\\', r"\\")),
            Dialect::Mysql | Dialect::MariaDb => format!("'{}'", quoted.replace('\\', r"\\")),
            Dialect::Postgres | Dialect::Sqlite => format!("'{quoted}'"),
        }
    }

    /// Expression for the time of the database, in ms since the Unix epoch.
    pub fn now_ms(self) -> &'static str {
        match self {
            Dialect::Postgres => "(extract(epoch FROM clock_timestamp()) * 1000)::bigint",
            // NOW() is the start of the statement, before it has waited for locks.
            Dialect::Mysql | Dialect::MariaDb => "CAST(UNIX_TIMESTAMP(SYSDATE(3)) * 1000 AS SIGNED)",
            Dialect::Sqlite => "CAST(unixepoch('subsec') * 1000 AS INTEGER)",
        }
    }

    /// Expression for the text of a UUID that MySQL stores in 16 bytes, as Hibernate does it. MariaDB has no
    /// function for it.
    pub fn uuid_text(column: &str) -> String {
        let dash = |text: String, at: u8| format!("INSERT({text}, {at}, 0, '-')");
        format!("LOWER({})", [9, 14, 19, 24].into_iter().fold(format!("HEX({column})"), dash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quote_in_a_name_does_not_end_it() {
        assert_eq!(Dialect::Postgres.quote(r#"a"b`?"#), r#""a""b`?""#);
        assert_eq!(Dialect::Mysql.quote(r#"a"b`?"#), r#"`a"b``?`"#);
        assert_eq!(Dialect::Sqlite.quote("a`b"), "`a``b`");
    }

    #[test]
    fn a_quote_or_backslash_in_a_text_does_not_end_it() {
        let text = r"o'\n";
        assert_eq!(Dialect::Postgres.quote_text(text), r"E'o''\\n'");
        assert_eq!(Dialect::Postgres.quote_text("o'n"), "'o''n'");
        assert_eq!(Dialect::MariaDb.quote_text(text), r"'o''\\n'");
        assert_eq!(Dialect::Sqlite.quote_text(text), r"'o''\n'");
    }
}
