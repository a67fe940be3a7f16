//! Staff correct, postpone and extend a campaign that has opened.

use serde_json::{Value, json};

use crate::support::{
    contract::Api,
    server::{ACCEPT_SHARED_STOCK, Server, run_dibs},
};

const DAY: i64 = 86_400;

/// Runs a story on the campaign `e`, and audits the result.
fn with_campaign(definition: impl Fn(&Api<'_>) -> Value, story: impl Fn(&Api<'_>, &Server)) {
    let mut server = Server::start(&[ACCEPT_SHARED_STOCK, "--test-clock"]);
    let api = Api::new(&server.address);
    let mut definition = definition(&api);
    definition["id"] = "e".into();
    api.post("/v1/campaigns", &definition).expect_status(201);
    story(&api, &server);
    server.wait_for_ledger();
    assert!(server.stop().success());
    let audit = run_dibs(&["audit", "--data", server.folder().to_str().unwrap()]);
    assert!(audit.status.success(), "{audit:?}");
}

fn send(api: &Api<'_>, action: &str, body: Value, status: u16) -> Value {
    api.post(&format!("/v1/campaigns/e/{action}"), &body).expect_status(status)
}

#[test]
fn a_typo_can_be_corrected_until_the_first_win() {
    let definition = |_: &Api<'_>| json!({"stock": 9, "data": {"policy_id": 71}, "service_cancels": true});
    with_campaign(definition, |api, server| {
        send(
            api,
            "change",
            json!({"data": {"policy_id": 17}, "code_pattern": "NEW-########", "stock": 3}),
            200,
        );
        send(api, "change", json!({"imported_codes": true}), 422);
        let output =
            run_dibs(&["campaign", "change", "e", "--service-cancels=false", "--url", &server.url()]);
        assert!(output.status.success(), "{output:?}");
        assert_eq!(api.get("/v1/campaigns/e").expect_status(200).get("service_cancels"), None);
        let win = api.claim("e", "kim").expect_status(201);
        assert!(win["code"].as_str().unwrap().starts_with("NEW-") && win["data"]["policy_id"] == 17, "{win}");
        let late = send(api, "change", json!({"data": {"policy_id": 18}}), 409);
        assert!(late["detail"].as_str().unwrap().contains("after the first win"), "{late}");
    });
}

#[test]
fn a_pause_ends_at_its_time_like_an_opening() {
    let definition = |api: &Api<'_>| json!({"stock": 9, "closes_at": api.time_in(9 * DAY)});
    with_campaign(definition, |api, _| {
        api.claim("e", "kim").expect_status(201);
        let at = api.time_in(5 * DAY);
        assert_eq!(send(api, "close", json!({"at": at}), 422)["field"], "at");
        send(api, "resume", json!({"at": at}), 409);
        send(api, "pause", json!({"until": api.time_in(10 * DAY)}), 422);
        send(api, "pause", json!({"until": api.time_in(DAY)}), 200);
        assert_eq!(send(api, "pause", json!({}), 200)["state"], "paused");
        send(api, "resume", json!({"when": at}), 422);
        let at = &send(api, "resume", json!({"at": at}), 200)["reopens_at"];
        api.advance(4 * DAY);
        assert_eq!(&api.claim("e", "lee").expect_problem(425, "not_open")["opens_at"], at);
        let status = api.get("/v1/campaigns/e/status").expect_status(200);
        assert_eq!((&status["state"], &status["opens_at"]), (&json!("scheduled"), at));
        api.claim("e", "kim").expect_status(200);
        api.advance(DAY);
        assert_eq!(api.claim("e", "lee").expect_status(201)["rank"], 2);
    });
}

#[test]
fn an_ended_campaign_continues_with_its_winners_until_it_is_closed() {
    let definition = |api: &Api<'_>| json!({"stock": 9, "closes_at": api.time_in(DAY)});
    with_campaign(definition, |api, _| {
        api.claim("e", "kim").expect_status(201);
        send(api, "claims/kim/cancel", json!({}), 200);
        api.advance(2 * DAY);
        assert_eq!(send(api, "change", json!({"closes_at": api.time_in(DAY)}), 200)["state"], "open");
        api.claim("e", "lee").expect_status(201);
        assert_eq!(api.claim("e", "kim").json()["rank"], 1);
        send(api, "change", json!({"claim_again_after_cancel": true}), 200);
        api.claim("e", "kim").expect_status(201);
        send(api, "change", json!({"per_user_limit": 2}), 200);
        api.post_with_key("/v1/campaigns/e/claims", "second", &json!({"user": "lee"})).expect_status(201);
        send(api, "change", json!({"per_user_limit": 1}), 409);
        send(api, "close", json!({}), 200);
        send(api, "change", json!({"closes_at": api.time_in(2 * DAY)}), 410);
    });
}

#[test]
fn a_value_changes_freely_until_somebody_has_it() {
    let limits = |max: Value| json!([{"per": ["store"], "max": max}]);
    let definition = |_: &Api<'_>| json!({"stock": 9, "choices": {"store": ["typo", "a", "b"]}, "limits": limits(json!(2))});
    with_campaign(definition, |api, _| {
        let claim = |user, store, status| {
            send(api, "claims", json!({"user": user, "choice": {"store": store}}), status)
        };
        claim("kim", "a", 201);
        send(api, "change", json!({"choices": {"store": ["b"]}}), 409);
        send(api, "change", json!({"limits": limits(json!({"a": 0, "*": 1}))}), 409);
        send(
            api,
            "change",
            json!({"choices": {"store": ["a", "b"]}, "limits": limits(json!({"a": 3, "b": 1}))}),
            200,
        );
        for (user, store, status) in
            [("1", "a", 201), ("2", "a", 201), ("3", "a", 409), ("4", "b", 201), ("5", "b", 409)]
        {
            claim(user, store, status);
        }
    });
}

#[test]
fn a_round_can_be_postponed_until_its_first_win() {
    let definition = |api: &Api<'_>| json!({"stock": 9, "rounds": {"at": [api.time_in(-60), api.time_in(DAY)], "open_seconds": 3_600}});
    with_campaign(definition, |api, _| {
        let first = &api.get("/v1/campaigns/e").expect_status(200)["opens_at"];
        let postpone = |status| {
            send(
                api,
                "change",
                json!({"rounds": {"at": [first, api.time_in(DAY)], "open_seconds": 3_600}}),
                status,
            )
        };
        api.claim("e", "kim").expect_status(201);
        api.advance(DAY + 60);
        assert_eq!(postpone(200)["round_count"], 2);
        assert_eq!(api.claim("e", "lee").expect_problem(425, "not_open")["next_round"], 2);
        api.advance(DAY + 60);
        assert_eq!(api.claim("e", "lee").expect_status(201)["round"], 2);
        assert_eq!(postpone(200)["round_count"], 3, "the round with a win stays");
    });
}

#[test]
fn a_reservation_lasts_as_long_as_a_bank_transfer() {
    with_campaign(
        |_| json!({"stock": 1, "hold_seconds": 600}),
        |api, _| {
            let extend =
                |seconds, status| send(api, "claims/kim/extend", json!({"hold_seconds": seconds}), status);
            api.claim("e", "kim").expect_status(201);
            assert_eq!(extend(3 * DAY, 200)["verdict"], "extended");
            assert_eq!(extend(DAY, 200)["verdict"], "held");
            api.advance(2 * DAY);
            assert_eq!(extend(30 * DAY, 409)["verdict"], "hold_limit");
            send(api, "claims/kim/confirm", json!({"order": "A-1"}), 200);
        },
    );
}

/// Lets 30 new users claim, and counts their wins.
fn sell_out(api: &Api<'_>, prefix: &str, choice: &Value) -> usize {
    let claim = |user| {
        api.post("/v1/campaigns/e/claims", &json!({"user": format!("{prefix}{user}"), "choice": choice}))
    };
    (0..30).filter(|user| claim(*user).status == 201).count()
}

#[test]
fn one_change_adds_days_and_their_units() {
    let rounds = |count| json!({"every_seconds": DAY, "count": count});
    with_campaign(
        |_| json!({"stock": 5, "rounds": rounds(1), "limits": [{"per": ["round"], "max": 5}]}),
        |api, _| {
            send(api, "restock", json!({"units": 2, "per": {"round": 1}}), 200);
            assert_eq!(sell_out(api, "a", &Value::Null), 7);
            let warning =
                send(api, "change?dry_run=true", json!({"rounds": rounds(3)}), 200)["plan"]["mistakes"][0]
                    .take();
            assert_eq!(
                (&warning["kind"], &warning["value"]),
                (&json!("stock_below_limits"), &json!({"stock": 7, "limits_total": 17}))
            );
            let change = json!({"rounds": rounds(3), "stock": 17});
            assert_eq!(send(api, "change?dry_run=true", change.clone(), 200)["plan"]["mistakes"], json!([]));
            send(api, "change", change, 200);
            for (day, wins) in [("b", 0), ("c", 5), ("d", 5)] {
                assert_eq!(sell_out(api, day, &Value::Null), wins);
                api.advance(DAY);
            }
        },
    );
}

#[test]
fn the_total_and_each_limit_go_down_to_what_is_taken() {
    let limits = |of_store, of_user| json!([{"per": ["store"], "max": of_store}, {"per": ["user", "store"], "max": of_user}]);
    let definition = json!({"stock": 9, "choices": {"store": ["a"]}, "limits": limits(9, 9), "per_user_limit": 9, "max_quantity": 3});
    with_campaign(
        |_| definition.clone(),
        |api, _| {
            for (user, quantity) in [("kim", 2), ("kim", 1), ("lee", 1)] {
                send(
                    api,
                    "claims",
                    json!({"user": user, "choice": {"store": "a"}, "quantity": quantity}),
                    201,
                );
            }
            let cases = [
                ("max_quantity", json!(1), json!(2), 2),
                ("per_user_limit", json!(2), json!(3), 3),
                ("limits", limits(9, 2), limits(9, 3), 3),
                ("limits", limits(3, 3), limits(4, 3), 4),
                ("stock", json!(3), json!(4), 4),
            ];
            for (field, too_low, lowest, taken) in cases {
                let problem = send(api, "change", json!({field: too_low}), 409);
                assert_eq!(
                    json!([problem["field"], problem["obstacle"], problem["taken"]]),
                    json!([field, "taken", taken])
                );
                send(api, "change", json!({field: lowest}), 200);
            }
            assert_eq!(sell_out(api, "u", &json!({"store": "a"})), 0);
        },
    );
}

#[test]
fn a_limit_goes_back_once_the_surplus_coupon_is_cancelled() {
    with_campaign(
        |_| json!({"stock": 9, "per_user_limit": 11}),
        |api, _| {
            let claim =
                |key| api.post_with_key("/v1/campaigns/e/claims", key, &json!({"user": "kim"})).status;
            assert_eq!(["a", "b"].map(claim), [201, 201]);
            send(api, "change", json!({"per_user_limit": 1}), 409);
            send(api, "claims/kim/cancel", json!({"rank": 2}), 200);
            send(api, "change", json!({"per_user_limit": 1}), 200);
            assert_ne!(claim("c"), 201);
        },
    );
}

#[test]
fn claiming_again_can_be_turned_off_until_somebody_has() {
    with_campaign(
        |_| json!({"stock": 9, "claim_again_after_cancel": true}),
        |api, _| {
            api.claim("e", "kim").expect_status(201);
            send(api, "claims/kim/cancel", json!({}), 200);
            send(api, "change", json!({"claim_again_after_cancel": false}), 200);
            assert_ne!(api.claim("e", "kim").status, 201);
            send(api, "change", json!({"claim_again_after_cancel": true}), 200);
            api.claim("e", "kim").expect_status(201);
            assert_eq!(
                send(api, "change", json!({"claim_again_after_cancel": false}), 409)["obstacle"],
                "taken"
            );
        },
    );
}

#[test]
fn service_confirms_can_be_turned_on_even_after_closing() {
    with_campaign(
        |_| json!({"stock": 9, "hold_seconds": 600}),
        |api, _| {
            api.claim("e", "kim").expect_status(201);
            send(api, "close", Value::Null, 200);
            assert_eq!(send(api, "change", json!({"service_confirms": true}), 200)["service_confirms"], true);
            assert_eq!(send(api, "change", json!({"service_confirms": false}), 409)["obstacle"], "only_more");
        },
    );
}

#[test]
fn apply_reports_the_total_that_it_keeps() {
    with_campaign(
        |_| json!({"stock": 2}),
        |api, _| {
            api.claim("e", "kim").expect_status(201);
            send(api, "restock", json!({"units": 18}), 200);
            let apply = || send(api, "apply", json!({"id": "e", "stock": 2}), 200);
            let kept = apply();
            assert_eq!(
                json!([kept["result"], kept["total_stock"], kept["plan"]["mistakes"][0]["kind"]]),
                json!(["unchanged", 20, "differs_from_file"])
            );
            send(api, "change", json!({"stock": 2}), 200);
            assert_eq!((apply().get("total_stock"), sell_out(api, "u", &Value::Null)), (None, 1));
        },
    );
}

#[test]
fn a_file_changes_only_what_has_changed_in_it_and_names_what_differs() {
    with_campaign(
        |api| json!({"stock": 5, "title": "Tea", "closes_at": api.time_in(DAY)}),
        |api, _| {
            let end = api.get("/v1/campaigns/e").json()["closes_at"].take();
            let apply = |title: &str, note: &str| {
                let file = json!({"id": "e", "stock": 5, "title": title, "note": note, "closes_at": end});
                let applied = send(api, "apply", file, 200);
                let fields = |list: &Value, pointer| {
                    Value::from_iter(
                        list.as_array().into_iter().flatten().filter_map(|one| one.pointer(pointer).cloned()),
                    )
                };
                json!([
                    fields(&applied["changes"], "/field"),
                    fields(&applied["plan"]["mistakes"], "/value/field")
                ])
            };
            send(api, "change", json!({"title": "Coffee", "closes_at": api.time_in(9 * DAY)}), 200);
            api.advance(2 * DAY);

            assert_eq!(apply("Tea", ""), json!([[], ["title", "closes_at"]]));
            assert_eq!(apply("Tea", "for spring"), json!([["note"], ["title", "closes_at"]]));
            assert_eq!(apply("Cocoa", "for spring"), json!([["title"], ["closes_at"]]));
            api.claim("e", "kim").expect_status(201);
        },
    );
}

#[test]
fn an_extension_after_the_end_opens_the_campaign_again() {
    with_campaign(
        |api| json!({"stock": 1, "closes_at": api.time_in(DAY)}),
        |api, _| {
            api.claim("e", "kim").expect_status(201);
            api.advance(2 * DAY);
            assert_eq!(send(api, "change", json!({"stock": 2}), 410)["obstacle"], "closed");
            send(api, "change", json!({"stock": 2, "closes_at": api.time_in(DAY)}), 200);
            api.advance(0);
            assert!(api.get("/v1/campaigns/e/changes").text().contains(r#""open""#));
        },
    );
}

#[test]
fn a_new_share_waits_for_the_next_round_even_if_a_store_is_removed() {
    let limits = |max| json!([{"per": ["round", "store"], "max": max}]);
    let definition = json!({"stock": 99, "rounds": {"every_seconds": DAY, "count": 3}, "choices": {"store": ["b", "a"]},
        "limits": limits(json!({"a": 2, "b": 3}))});
    with_campaign(
        |_| definition.clone(),
        |api, _| {
            let wins = |day: &str, store| sell_out(api, &format!("{day}{store}"), &json!({"store": store}));
            assert_eq!(wins("first", "a"), 2);
            send(api, "change", json!({"choices": {"store": ["a", "c"]}, "limits": limits(json!(5))}), 200);
            assert_eq!([wins("later", "a"), wins("later", "c")], [0, 5]);
            api.advance(DAY);
            assert_eq!(wins("second", "a"), 5);
        },
    );
}

#[test]
fn a_daily_campaign_gets_more_days_after_its_end() {
    let rounds = |days| json!({"daily": ["10:00"], "zone": "Asia/Seoul", "from": "2060-03-01", "days": days});
    with_campaign(
        |_| json!({"stock": 2, "rounds": rounds(1), "limits": [{"per": ["round"], "max": 2}]}),
        |api, _| {
            let go_to = |day| {
                api.post("/v1/clock/advance", &json!({"to": format!("2060-03-0{day}T11:00:00+09:00")}))
                    .expect_status(200)
            };
            go_to(1);
            assert_eq!(sell_out(api, "a", &Value::Null), 2);
            go_to(2);
            send(api, "change", json!({"rounds": rounds(3), "stock": 6}), 200);
            assert_eq!(sell_out(api, "b", &Value::Null), 2);
        },
    );
}

#[test]
fn a_change_can_repeat_the_fixed_settings() {
    let form = |stock| json!({"stock": stock, "opens_at": "2020-01-01T00:00:00Z", "code_pattern": "A-########", "hold_seconds": 0});
    with_campaign(
        |_| form(5),
        |api, _| {
            api.claim("e", "kim").expect_status(201);
            assert_eq!(send(api, "change", form(8), 200)["stock"], 8);
        },
    );
}
