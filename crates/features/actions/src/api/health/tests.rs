use std::sync::Arc;

use heartprobe_live::snapshot::Live;
use heartprobe_rows::table::Table;
use heartprobe_web::testing::{Server, groups};
use probe_common::index::RowIndex;

#[test]
fn host_works_only_if_it_does_in_each_group() {
    let exporter = groups();
    let routes = super::router(exporter.live.clone()).with_state(());
    let mut server = Server::with_routes(exporter, routes.into());
    for (name, status) in [
        ("db-1", 503),
        ("db%2Fdb-1", 503),
        ("db/db-1", 503),
        ("web%2Fdb-1", 200),
        ("web/db-1", 200),
        ("web-1", 200),
        ("db%2Fweb-1", 404),
    ] {
        assert_eq!(server.get(&format!("/health/{name}")).status, status, "{name}");
    }
    server.stop();
}

#[test]
fn consul_index_rises_when_flapping_ends() {
    let exporter = groups();
    let live = exporter.live.clone();
    let routes = super::router(live.clone()).with_state(());
    let mut server = Server::with_routes(exporter, routes.into());
    let index = |is_flapping| {
        live.published.flapping.set(RowIndex(0), is_flapping);
        let answer = server.get("/v1/health/service/web");
        let mut headers = answer.headers.lines();
        let index = headers.find_map(|line| line.strip_prefix("x-consul-index: "));
        index.unwrap().parse::<u64>().unwrap()
    };
    let flapping = index(true);
    assert_eq!(index(true), flapping);
    assert!(index(false) > flapping);
    server.stop();
}

#[test]
fn consul_clients_get_no_empty_list_before_the_first_fleet() {
    let starting = Live::new(Table::in_memory(1).unwrap().into(), 1, 1);
    let routes = super::router(Arc::new(starting)).with_state(());
    let mut server = Server::with_routes(groups(), routes.into());
    for path in
        ["health/service/web", "health/state/any", "catalog/service/web", "catalog/services"]
    {
        assert_eq!(server.get(&format!("/v1/{path}")).status, 503, "{path}");
    }
    server.stop();
}
