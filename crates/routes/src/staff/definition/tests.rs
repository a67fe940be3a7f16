use serde_json::json;

use super::*;

#[test]
fn a_body_with_a_wrong_member_is_refused_with_its_name() {
    let create = |body: &str| serde_json::from_str::<Create>(body).err().unwrap().to_string();
    assert!(create(r#"{"id":"c"}"#).starts_with("missing field `stock`"));
    assert!(create(r#"{"stock":1}"#).starts_with("missing field `id`"));
    assert!(create(r#"{"id":"c","stock":1,"stock":2}"#).starts_with("duplicate field `stock`"));
    assert!(create(r#"{"id":"c","stock":1,"waitlist":null}"#).starts_with("waitlist cannot be null"));
    assert!(
        create(r#"{"id":"c","stok":1}"#).starts_with("unknown field `stok`, expected one of `id`, `title`")
    );
    for fixed in ["id", "code_pattern"] {
        let error = serde_json::from_value::<Change>(json!({ fixed: "A-####" })).err().unwrap().to_string();
        assert!(error.starts_with(&format!("unknown field `{fixed}`")), "{error}");
    }
}
