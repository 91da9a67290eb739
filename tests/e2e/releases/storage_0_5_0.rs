//! A storage folder that version 0.5.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_3_0`], with a further host that has no route.

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_5_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_5_0",
        stopped: 1_798_787_837_489_387_609,
        clock_offset: 1_798_785_159_707_260_910,
        until: "2027-01-01T07:17:00Z",
    });
}
