use super::*;

#[test]
fn restored_zombie_yields_while_it_is_cut_off_and_up_only_with_its_service() {
    let target = TargetIndex(0);
    let service = ServiceIndex(0);
    let host = TargetOrService::Target(target);
    let hear = |publisher: &mut Publisher, service: Option<ServiceIndex>, state, cause| {
        if service.is_none() {
            let states = &publisher.live.observed.target_states;
            states.set(target, PingState::in_state(state), Opinion { state, beats: None });
        }
        publisher.publish(vec![Report::Opinion { target, service, state, cause, at: Moment(2) }]);
        publisher.state(host)
    };
    let silent = Cause::ServiceSilent(Arc::default());
    let failed = Cause::FailureReported(Arc::default());
    for (death, opinion, cause, during_grace) in [
        (&silent, State::Unknown, Cause::Behind("tor".into()), State::Unknown),
        (&silent, State::Unknown, Cause::PingsUnsent, State::Zombie),
        (&silent, State::Critical, Cause::Missed(2), State::Critical),
        (&failed, State::Critical, Cause::Missed(2), State::Critical),
    ] {
        let live = Live::new(Table::in_memory(2).unwrap().into(), 1, 1);
        let restored = |state| Verdict::new(state, death, Moment(1));
        live.published.verdicts.set(target, restored(State::Zombie));
        live.published.service_verdicts.set(service, restored(State::Dead));
        let publisher = &mut Publisher::new(live.into(), Arc::default());
        let mut fleet = Arc::unwrap_or_clone(fleet([Some("db-1".into())].into_iter()));
        fleet.services = vec![Some(Service::new(
            target,
            "shipper".into(),
            [0, 1],
            SessionPolicy { timeout: 0, interval: 0, critical_after: 2 },
        ))];
        publisher.publish(vec![Report::Fleet(fleet.into())]);

        assert_eq!(hear(publisher, None, opinion, cause), during_grace);
        publisher.end_restored(publisher.last_run.until);
        assert_eq!(publisher.state(host), opinion);
        assert_eq!(hear(publisher, None, State::Up, Cause::Answers), State::Zombie);
        assert_eq!(publisher.verdict(host).bare_cause(), *death);
        assert_eq!(hear(publisher, Some(service), State::Up, Cause::Beats), State::Up);
    }
}
