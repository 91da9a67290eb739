//! Decides which faults of the monitors share an incident.

use std::collections::{BTreeMap, BTreeSet};

use heartprobe_cluster::faults::Fault;
use heartprobe_incidents::{Headline, compat};

/// One broken inventory can affect every group. Beyond this many, its faults share an incident.
const MAX_PER_CAUSE: usize = 20;

/// Groups faults by the id of their incident. `open` has the open ones by id.
///
/// The first incident of a cause has the plain cause as its id, which users may route by. Further
/// ones have `CAUSE/SUBJECT`. The open incidents are the only memory, so a restart or a new leader
/// changes no id.
pub(super) fn by_incident<'a>(
    faults: &'a [Fault],
    open: &BTreeMap<&str, &Headline>,
) -> BTreeMap<String, Vec<&'a Fault>> {
    let mut by_subject: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for fault in faults {
        by_subject.entry((&fault.cause, &fault.subject)).or_default().push(fault);
    }
    let mut taken: BTreeSet<_> = open.keys().map(|&id| id.to_owned()).collect();
    let mut by_id: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for ((cause, subject), faults) in by_subject {
        let Some(subject) = subject else {
            by_id.entry(cause.clone()).or_default().extend(faults);
            continue;
        };
        let own = format!("{cause}/{}", subject.id);
        let is_due = faults.iter().any(|fault| fault.is_due);
        let is_first = match open.get(&**cause) {
            Some(first) => match &first.facts.subject {
                Some(id) => *id == subject.id,
                None => compat::has_title(first, &subject.title),
            },
            None => is_due && !taken.contains(cause),
        };
        let count = taken.iter().filter(|id| id.starts_with(&**cause)).count();
        let id = if open.contains_key(&*own) {
            own
        } else if is_first {
            cause.clone()
        } else if count < MAX_PER_CAUSE {
            own
        } else {
            format!("{cause}/*")
        };
        if is_due {
            taken.insert(id.clone());
        }
        by_id.entry(id).or_default().extend(faults);
    }
    by_id
}

#[cfg(test)]
mod tests {
    use heartprobe_cluster::faults::FaultSubject;

    use super::*;

    fn fault(group: impl std::fmt::Display) -> Fault {
        let id = group.to_string();
        let title = format!("group {group} has no targets");
        Fault {
            cause: "empty".into(),
            text: id.clone(),
            is_due: true,
            subject: Some(FaultSubject { id, title }),
        }
    }

    fn assign(groups: &[&str], open: &[(&str, &str)]) -> Vec<String> {
        let faults: Vec<_> = groups.iter().map(fault).collect();
        let open = open.iter().map(|&(id, text)| {
            let mut headline = heartprobe_live::testing::incident(id).headline;
            text.clone_into(&mut headline.cause);
            (id, headline)
        });
        let open: Vec<_> = open.collect();
        let open = open.iter().map(|(id, headline)| (*id, headline));
        let all = by_incident(&faults, &open.collect()).into_iter();
        all.map(|(id, faults)| format!("{id} {}", faults[0].text)).collect()
    }

    #[test]
    fn each_group_gets_one_incident_and_keeps_it() {
        assert_eq!(assign(&["web", "web"], &[]), ["empty web"]);
        assert_eq!(assign(&["web", "db"], &[]), ["empty db", "empty/web web"]);
        let web = ("empty", "monitor a: group web has no targets: ...");
        assert_eq!(assign(&["web", "db"], &[web]), ["empty web", "empty/db db"]);
        assert_eq!(assign(&["db"], &[web]), ["empty/db db"]);
        assert_eq!(assign(&["db"], &[("empty/db", "")]), ["empty/db db"]);
    }

    #[test]
    fn incident_keeps_its_group_whatever_its_text() {
        let mut first = heartprobe_live::testing::incident("a").headline;
        first.facts.subject = Some("web".to_owned());
        let faults = ["db", "web"].map(fault);
        let all = by_incident(&faults, &[("empty", &first)].into());
        assert_eq!((&*all["empty"][0].text, &*all["empty/db"][0].text), ("web", "db"));
    }

    #[test]
    fn groups_beyond_the_limit_share_an_incident() {
        let faults: Vec<_> = (0..100).map(fault).collect();
        let all = by_incident(&faults, &BTreeMap::new());
        assert_eq!((all.len(), all["empty/*"].len()), (21, 80));
    }
}
