//! The keys of a rule, apart from the one that names its kind of action.

heartprobe_yaml::keys!(
    pub(super) RuleKeys: name, groups, labels, targets, services, states, r#for, at_most, per_minute,
    dry_run, repeat, trigger, severities, output
);
