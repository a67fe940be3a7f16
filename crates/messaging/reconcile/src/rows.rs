//! What the sides exchange: selections, sums and values of rows.

use serde_json::Value;

use crate::key::Key;

/// Some rows of a side.
#[derive(Clone, Copy)]
pub(crate) enum Selection<'a> {
    /// Sorted numbers of groups.
    Groups(&'a [u64]),
    Keys(&'a [Key]),
}

/// Number of rows in a group, and the last digits of the sum of their hashes.
pub(crate) type Sum = (u64, u64);

/// The values of a row, as [`Kind`](crate::dialect::Kind) describes them.
pub(crate) type Values = Vec<Option<String>>;

/// Takes the key and the columns of each row. Without columns, the row was deleted.
pub(crate) type Each<'a> = &'a mut (dyn FnMut(Vec<Value>, Option<Vec<Value>>) + Send);

/// A member of a JSON object. `user.id` is the member `id` of the member `user`.
pub(crate) fn member<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    let found = value.get(path);
    found.or_else(|| path.split('.').try_fold(value, |value, name| value.get(name)))
}
