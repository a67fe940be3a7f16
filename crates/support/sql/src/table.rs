//! Names of tables.

use crate::{dialect::Dialect, statement::Sql};

/// Name of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// The schema, or the database in MySQL. `None` is the default of the connection.
    pub schema: Option<String>,
    /// Name without the schema.
    pub name: String,
}

impl Table {
    /// Parses `TABLE` or `SCHEMA.TABLE`.
    pub fn parse(text: &str) -> Table {
        match text.split_once('.') {
            Some((schema, name)) => Table { schema: Some(schema.to_owned()), name: name.to_owned() },
            None => Table { schema: None, name: text.to_owned() },
        }
    }

    /// Expression for the schema in MySQL, where it is a database.
    pub fn mysql_schema(&self) -> Sql<'_> {
        match self.schema.as_deref() {
            Some(schema) => Sql::default().param(schema),
            None => Sql::new("DATABASE()"),
        }
    }

    /// The condition that selects this table's rows in MySQL's `information_schema`.
    pub fn mysql_condition(&self) -> String {
        let schema = Sql::new("table_schema = ").append(self.mysql_schema());
        schema.text(" AND table_name = ").param(&*self.name).with_literals(Dialect::Mysql)
    }

    /// The name in a statement.
    pub fn quoted(&self, dialect: Dialect) -> String {
        let schema = self.schema.as_deref().map(|schema| format!("{}.", dialect.quote(schema)));
        schema.unwrap_or_default() + &dialect.quote(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_is_quoted_apart_from_its_table() {
        let table = Table::parse("shop.out`box");
        assert_eq!(table.quoted(Dialect::Postgres), "\"shop\".\"out`box\"");
        assert_eq!(table.quoted(Dialect::Mysql), "`shop`.`out``box`");
        assert_eq!(Table::parse("outbox").quoted(Dialect::Sqlite), "`outbox`");
    }
}
