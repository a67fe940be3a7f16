//! Finds the name that a user probably meant, for "Did you mean …?".

/// Returns the candidate most similar to `typed`, if one is similar enough.
///
/// Names that differ only in `-`, `_`, `.` and case are the most similar. Otherwise up to a quarter of the
/// characters may be wrong, between one and three.
pub fn closest<'a>(typed: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let max_distance = (typed.chars().count() / 4).clamp(1, 3);
    let distance = |name: &str| if same_letters(typed, name) { 0 } else { strsim::osa_distance(typed, name) };
    candidates
        .filter(|name| *name != typed)
        .map(|name| (distance(name), name))
        .filter(|(distance, _)| *distance <= max_distance)
        .min()
        .map(|(_, name)| name)
}

/// Whether two names are equal, ignoring `-`, `_`, `.` and case.
pub fn same_letters(a: &str, b: &str) -> bool {
    let letters = |name: &str| -> String {
        name.chars().filter(|c| !matches!(c, '-' | '_' | '.')).flat_map(char::to_lowercase).collect()
    };
    letters(a) == letters(b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["coupon_create", "coupon_delete", "orders", "payments.v1"];
        let closest = |typed| closest(typed, names.into_iter());
        assert_eq!(closest("coupon-create"), Some("coupon_create"));
        assert_eq!(closest("CouponCreate"), Some("coupon_create"));
        assert_eq!(closest("ordres"), Some("orders"));
        assert_eq!(closest("payments-v1"), Some("payments.v1"));
        assert_eq!(closest("shipments"), None);
        assert_eq!(closest("o"), None);
    }
}
