//! What the title of a column says about the customers in it.

/// Words that make a title about the customer, and not about a store or an order.
const OWNERS: [&str; 13] = [
    "구매자",
    "주문자",
    "예약자",
    "신청자",
    "로그인",
    "buyer",
    "login",
    "회원",
    "고객",
    "사용자",
    "member",
    "customer",
    "user",
];

/// What a column has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Name,
    /// A number or a login that only one customer has.
    Key,
    /// Together with a name, it identifies the customer.
    Detail,
    Other,
}

impl Role {
    pub(super) fn of(title: &str) -> Role {
        let letters = title.to_lowercase().replace(|char: char| !char.is_alphanumeric(), "");
        let owned = OWNERS.iter().find_map(|owner| letters.strip_prefix(owner));
        match (owned.unwrap_or(&letters), owned.is_some()) {
            ("이름" | "성명" | "성함" | "name" | "fullname", _) | ("명", true) => Role::Name,
            ("id" | "아이디" | "사번" | "학번", _) | ("번호" | "코드" | "no" | "number" | "code", true) => {
                Role::Key
            }
            ("생년월일" | "생일" | "주소" | "birthday" | "birthdate" | "dateofbirth" | "address", _) => {
                Role::Detail
            }
            _ => Role::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_title_about_the_customer_has_a_role() {
        assert_eq!(["이름", "고객명", "Customer name"].map(Role::of), [Role::Name; 3]);
        assert_eq!(["회원 번호", "구매자ID", "member_no"].map(Role::of), [Role::Key; 3]);
        assert_eq!(["No.", "store_id", "매장명", "회원등급"].map(Role::of), [Role::Other; 4]);
    }
}
