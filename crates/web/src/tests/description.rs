//! The description of the API.

use std::{fs, path::Path};

use super::*;

#[test]
fn committed_description_is_current() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/openapi.json");
    let mut server = Server::start(metrics::testing::sample());
    let description = server.get("/api/v1/openapi.json");
    server.stop();
    if fs::read_to_string(&file).unwrap_or_default() != description.text() {
        fs::write(&file, description.text()).unwrap();
        panic!("docs/openapi.json was out of date and is written again: commit it");
    }
}
