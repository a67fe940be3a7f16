//! Coupons that work as shown, with a database server.

use serde_json::json;

use crate::{
    database_log::Installation,
    nodes::ready,
    support::coupon_history::{Clock, History},
};

#[test]
fn coupons_work_as_shown_on_every_node_after_random_histories() {
    for seed in dibs_cases::seeds(10) {
        let installation = Installation::new("DIBS_TEST_POSTGRES");
        let nodes = ["a", "b"].map(|name| installation.start(name, &[]));
        History::run(seed, &nodes.each_ref(), Clock::Real, || installation.start("c", &[]));
    }
}

#[test]
fn data_that_a_column_would_round_or_cut_is_rejected() {
    for (variable, schema) in [("DIBS_TEST_POSTGRES", "public."), ("DIBS_TEST_MARIADB", "")] {
        let installation = Installation::new(variable);
        let table = format!("{schema}shop_{}", getrandom::u32().unwrap());
        installation.sql(&format!("CREATE TABLE {table} (code varchar(64) PRIMARY KEY, member varchar(64), rate numeric(4,2), label varchar(2))"));
        let mapping = installation.path("table.toml");
        let columns = "{ code = 'code', member = 'user', rate = 'data.rate', label = 'data.label' }";
        std::fs::write(
            &mapping,
            format!("table = '{table}'\nkey = ['code']\ncheckout_in_shop = false\ncolumns = {columns}"),
        )
        .unwrap();
        let node = installation.start("a", &["--coupon-table", &mapping]);
        for (rate, label, status) in
            [("12.345", "봄", 422), ("123", "봄", 422), ("1", "한여름", 422), ("-12.340", "여름", 201)]
        {
            let definition = json!({"id": "c", "stock": 1, "data": {"rate": rate, "label": label}});
            ready(&node).post("/v1/campaigns", &definition).expect_status(status);
        }
    }
}
