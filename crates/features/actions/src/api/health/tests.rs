use heartprobe_web::testing::{Server, groups};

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
        assert_eq!(
            server.get(&format!("/health/{name}")).status,
            status,
            "{name}"
        );
    }
    server.stop();
}
