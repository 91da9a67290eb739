//! The detail of an incident follows the present state of its hosts.

use heartprobe_incident_types::{IncidentScope, Rule};
use heartprobe_live::verdicts::Verdict;
use heartprobe_verdicts::{cause::Cause, verdict::State};

use super::{targets::json, *};

#[test]
fn parent_leads_the_members_and_the_advice_only_while_it_is_down() {
    let server = Server::start(crate::testing::groups());
    let live = &server.exporter.live;
    let [host, parent] = [("db", "db-1"), ("web", "web-1")]
        .map(|(group, target)| TargetId { group: group.into(), target: target.into() });
    let mut outage = incident("a");
    outage.members = vec![host, parent.clone()];
    outage.evidence.parent = Some(parent);
    live.incidents.publish(vec![outage.into()], Vec::new());
    for (state, first, advice) in
        [(State::Dead, "web-1", "uplink of web-1"), (State::Up, "db-1", "hosts of rack=r7 share")]
    {
        live.published
            .verdicts
            .set(TargetIndex(0), Verdict::new(state, &Cause::Missed(3), Moment(0)));
        let detail = json(&server, "incidents/a");
        assert_eq!(detail["members"][0]["target"], first);
        assert!(detail["first_step"].to_string().contains(advice), "{detail}");
    }
}

#[test]
fn host_that_is_up_does_not_serve_while_the_service_of_the_incident_is_not() {
    let server = Server::start(sample());
    let live = &server.exporter.live;
    let mut outage = incident("a");
    outage.headline.service = Some("post\"gres".to_owned());
    live.incidents.publish(vec![outage.into()], Vec::new());
    let serving = |state| {
        let verdict = Verdict::new(state, &Cause::Beats, Moment(0));
        live.published.service_verdicts.set(probe_common::index::ServiceIndex(0), verdict);
        let detail = json(&server, "incidents/a");
        let mut groups = detail["serving"].as_array().unwrap().iter();
        groups.find(|group| group["group"] == "web").unwrap()["serving"].as_u64().unwrap()
    };
    assert_eq!([State::Up, State::Critical, State::Unknown].map(serving), [2, 1, 1]);
}

#[test]
fn group_that_lacks_hosts_gets_advice_on_its_inventory() {
    let server = Server::start(crate::testing::groups());
    let mut shortage = incident("a");
    shortage.headline.scope = IncidentScope::label("group", "web");
    shortage.headline.rule = Rule::MinUp;
    shortage.headline.total = 0;
    server.exporter.live.incidents.publish(vec![shortage.into()], Vec::new());
    let step = json(&server, "incidents/a")["first_step"].to_string();
    assert!(step.contains("inventory"), "{step}");
}

#[test]
fn beginning_of_an_id_is_enough_if_only_one_incident_has_it() {
    let server = Server::start(crate::testing::groups());
    let incidents = ["3f9c2a71b0de", "3f0000000000"].map(|id| incident(id).into());
    server.exporter.live.incidents.publish(incidents.into(), Vec::new());
    assert_eq!(json(&server, "incidents/3f9")["id"], "3f9c2a71b0de");
    let ambiguous = server.get("/api/v1/incidents/3f");
    assert_eq!(ambiguous.status, 400);
    assert!(ambiguous.text().contains("3f9c2a71b0de and 3f0000000000"), "{}", ambiguous.text());
    assert_eq!(server.get("/api/v1/incidents/9c").status, 404);
}
