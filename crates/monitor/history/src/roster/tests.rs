use std::time::Duration;

use heartprobe_fleet::{LabelSet, Name, Target};
use heartprobe_live::maintenance::MaintenanceWindow;
use proptest::{collection::vec, prelude::*};

use super::*;
use crate::journal::{Journal, encode, read_frames};

const MOST: u64 = 1 << 20;

/// Returns the members of a fleet whose hosts are in these racks. Names move by `shift` numbers.
fn members(racks: &[Option<u32>], shift: usize) -> Listing {
    let targets = racks.iter().enumerate().map(|(number, &rack)| {
        Some(Target {
            name: Name::Given(((number + shift) % racks.len()).to_string().into()),
            labels: rack?,
            ..Target::default()
        })
    });
    let mut fleet = Fleet::of_group("web", targets.collect());
    fleet.labels.extend(["a", "b", "a"].map(|rack| LabelSet::from([("rack".into(), rack.into())])));
    Listing { fleet: fleet.into(), maintenance: None, skew: None }
}

/// Returns a line for each target of each open or ended span.
fn lines(listing: &Listing, folder: &Path) -> Vec<String> {
    let open = listing.read(folder, &mut Vec::new()).unwrap().unwrap();
    let mut lines = Vec::new();
    let mut ended = Vec::new();
    Journal::visit(folder, 0, |span| ended.push(span)).unwrap();
    for span in open.spans.chain(ended) {
        let Span { since, until, labels, .. } = &span;
        lines.extend(span.targets.lines().map(|name| format!("{name} {since} {until} {labels:?}")));
    }
    lines.sort();
    lines
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn appended_changes_equal_a_rewritten_roster(
        fleets in vec((vec(prop::option::of(0..4_u32), 6), 0..2_usize), 1..6),
    ) {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [appended, rewritten] = folders.each_ref().map(tempfile::TempDir::path);
        let mut before = members(&[Some(1); 6], 0);
        let [mut known, _] = [appended, rewritten].map(|to| before.record(to, MOST, 1).unwrap());
        for ((racks, shift), now) in fleets.iter().zip(2..) {
            let next = members(racks, *shift);
            known = next.record_changes((&before, &known), appended, MOST, now).unwrap().unwrap();
            let expected = next.record(rewritten, MOST, now).unwrap();
            for (host, _) in next.fleet.iter() {
                prop_assert_eq!(known.since(host), expected.since(host));
            }
            prop_assert_eq!(lines(&next, appended), lines(&next, rewritten));
            before = next;
        }
        // A crash during the merge leaves the changes beside the new snapshot.
        let file = appended.join("members.changes.1");
        let changes = fs::read(&file).unwrap_or_default();
        before.record(appended, MOST, 99).unwrap();
        prop_assert!(!file.exists());
        fs::write(file, changes).unwrap();
        prop_assert_eq!(lines(&before, appended), lines(&before, rewritten));
    }
}

#[test]
fn only_a_window_that_has_just_begun_counts_from_its_start() {
    let window = |since| MaintenanceWindow {
        id: String::new(),
        labels: BTreeMap::new(),
        reason: String::new(),
        since: UNIX_EPOCH + Duration::from_millis(since),
        until: UNIX_EPOCH + Duration::from_hours(1),
        ended: false,
        plan: None,
        list: None,
        author: None,
    };
    let windows = [60_100, 1_000, 65_000].map(window).map(Arc::new);
    let listing = Listing {
        maintenance: Some(Arc::new((0..).map(TargetIndex).zip(windows).collect())),
        skew: Some(7_000),
        ..members(&[Some(1); 3], 0)
    };
    let folder = tempfile::tempdir().unwrap();
    listing.record(folder.path(), MOST, 67_250).unwrap();
    let open = listing.read(folder.path(), &mut Vec::new()).unwrap().unwrap();
    let starts: Vec<_> = open.spans.map(|span| (span.targets, span.since)).collect();
    let expected = [("0\n", 67_100), ("1\n2\n", 67_250)];
    assert_eq!(starts, expected.map(|(name, since)| (name.to_owned(), since)));
}

#[test]
fn streamed_snapshot_keeps_its_format() {
    let folder = tempfile::tempdir().unwrap();
    let racks: Vec<_> = (0..40_000).map(|host| Some(host % 3)).collect();
    let listing = members(&racks, 0);
    listing.record(folder.path(), MOST, 7).unwrap();
    let file = listing.file(folder.path());
    let whole: (u64, Vec<Span>) = read_frames(&file).unwrap().unwrap().remove(0).unwrap();
    assert_eq!((whole.0, whole.1.len()), (7, 3));
    fs::write(file, encode(&whole).unwrap()).unwrap();
    assert_eq!(lines(&listing, folder.path()).len(), racks.len());
}
