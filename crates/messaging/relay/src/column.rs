//! A column of an outbox table: how its values are read and compared.

use dibs_sql::{Dialect, Sql};

/// A column of the outbox.
#[derive(Clone, Debug)]
pub(crate) struct Column {
    /// Name, quoted.
    pub(crate) quoted: String,
    /// The database's name of its exact type.
    pub(crate) kind: String,
    form: Form,
}

/// How a value becomes a string.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Number,
    /// Also for types that the database converts from a string.
    Text,
    /// 16 bytes with a UUID, as Hibernate stores it in MySQL.
    Uuid,
    /// Other bytes, as hexadecimal digits.
    Hex,
}

impl Column {
    pub(crate) fn new(dialect: Dialect, column: &dibs_sql::Column) -> Column {
        let kind = column.kind.to_ascii_lowercase();
        let form = match column.base_kind() {
            "smallint" | "int" | "integer" | "bigint" | "numeric" | "decimal" | "mediumint" | "tinyint" => {
                Form::Number
            }
            "bit" if dialect.is_mysql() => Form::Number,
            "binary" | "varbinary" if dialect.is_mysql() => match length(&kind) {
                16 => Form::Uuid,
                // Long enough for the text of a UUID.
                32.. => Form::Text,
                _ => Form::Hex,
            },
            "blob" | "binary" | "varbinary" if dialect == Dialect::Sqlite => Form::Hex,
            _ => Form::Text,
        };
        Column { quoted: dialect.quote(&column.name), kind: column.kind.clone(), form }
    }

    pub(crate) fn is_number(&self) -> bool {
        self.form == Form::Number
    }

    /// Expression for the value as a string.
    pub(crate) fn text(&self, dialect: Dialect) -> String {
        let name = &self.quoted;
        match (dialect, self.form) {
            (Dialect::Postgres, _) => format!("{name}::text"),
            (_, Form::Uuid) => Dialect::uuid_text(name),
            // Each value of SQLite has a type of its own.
            (Dialect::Sqlite, Form::Hex) => {
                format!("CASE typeof({name}) WHEN 'blob' THEN lower(hex({name})) ELSE {name} END")
            }
            (_, Form::Hex) => format!("LOWER(HEX({name}))"),
            // The value can exceed `i64`. `+ 0` reads bits as a number, and drops the zeros of `ZEROFILL`.
            (Dialect::Mysql | Dialect::MariaDb, Form::Number)
                if ["bigint", "bit"].iter().any(|kind| self.kind.starts_with(kind)) =>
            {
                format!("CAST({name} + 0 AS CHAR)")
            }
            _ => name.clone(),
        }
    }

    /// Condition for rows whose value has one of these strings.
    pub(crate) fn is_among(&self, dialect: Dialect, texts: &[&str]) -> Sql<'static> {
        let column = match (dialect, self.form) {
            (Dialect::Sqlite, Form::Hex) => self.text(dialect),
            _ => self.quoted.clone(),
        };
        let values = texts.iter().map(|text| self.value(dialect, text));
        Sql::new(format!("{column} IN (")).join(values, ", ").text(")")
    }

    /// A value with this text, in a form that can be compared with the column.
    pub(crate) fn value(&self, dialect: Dialect, text: &str) -> Sql<'static> {
        let param = Sql::default().param(text.to_owned());
        let is_number =
            !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit() || b == b'-' || b == b'.');
        match (dialect, self.form) {
            // MySQL would compare a large number with a string as two floating-point numbers.
            (_, Form::Number) if is_number => Sql::new(text),
            (Dialect::Postgres, _) => param.text("::").text(&self.kind),
            (_, Form::Uuid) => Sql::new("UNHEX(REPLACE(").append(param).text(", '-', ''))"),
            (Dialect::Mysql | Dialect::MariaDb, Form::Hex) => Sql::new("UNHEX(").append(param).text(")"),
            _ => param,
        }
    }

    /// Condition that leaves out rows whose value has one of these strings. `texts` is not empty.
    pub(crate) fn is_not_among(&self, dialect: Dialect, texts: &[&str]) -> Sql<'static> {
        let text = self.text(dialect);
        let sql = Sql::new(format!("({} IS NULL OR ", self.quoted));
        match dialect {
            Dialect::Postgres => {
                let all = array(texts.iter().copied());
                sql.text(&text).text(" <> ALL (").param(all).text("::text[]))")
            }
            // Collations find strings equal that differ in capitals or accents. Bytes have no collation.
            Dialect::Mysql | Dialect::MariaDb => {
                let all: Vec<String> = texts.iter().map(|text| hex_literal(text)).collect();
                sql.text(&format!(
                    "CAST(CONVERT({text} USING utf8mb4) AS BINARY) NOT IN ({}))",
                    all.join(", ")
                ))
            }
            Dialect::Sqlite => {
                let all = serde_json::Value::from(texts).to_string();
                sql.text(&format!("CAST({text} AS TEXT) NOT IN (SELECT value FROM json_each("))
                    .param(all)
                    .text(")))")
            }
        }
    }
}

/// Length in a type such as `varbinary(16)`. 0 if there is none.
fn length(kind: &str) -> usize {
    let digits = kind.split(['(', ')']).nth(1);
    digits.and_then(|digits| digits.parse().ok()).unwrap_or_default()
}

fn hex_literal(text: &str) -> String {
    format!("X'{}'", data_encoding::HEXUPPER.encode(text.as_bytes()))
}

/// An array in the text form of PostgreSQL.
pub(crate) fn array<'a>(texts: impl Iterator<Item = &'a str>) -> String {
    let mut array = String::from("{");
    for text in texts {
        array.push_str(if array.len() == 1 { "\"" } else { ",\"" });
        for char in text.chars() {
            if ['\\', '"'].contains(&char) {
                array.push('\\');
            }
            array.push(char);
        }
        array.push('"');
    }
    array + "}"
}
