//! Titles that show a list of customers where a file of codes is expected.

/// Words that make a title about the customer, and not about a store or an order.
const OWNERS: [&str; 5] = ["buyer", "login", "member", "customer", "user"];

pub(super) fn is_about_customers(title: &str) -> bool {
    let letters = title.to_lowercase().replace(['-', '_'], "");
    let owned = OWNERS.iter().find_map(|owner| letters.strip_prefix(owner));
    matches!(owned, Some("no" | "number" | "code"))
        || matches!(
            owned.unwrap_or(&letters),
            "id" | "name" | "fullname" | "birthday" | "birthdate" | "dateofbirth" | "address"
        )
}
