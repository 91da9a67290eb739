//! Two storage folders that version 0.10.0 has written: one monitor was stopped, and the other was
//! killed. Change none of their files.
//!
//! The story is that of [`crate::releases::storage_0_9_0`].

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued, assert_continued_after_kill};

#[test]
fn storage_of_0_10_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_10_0",
        stopped: 1_799_140_295_809_365_700,
        clock_offset: 1_799_139_087_566_213_393,
        until: "2027-01-05T09:11:00Z",
    });
}

#[test]
fn storage_of_a_killed_0_10_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued_after_kill(&Recording {
        folder: "storage_0_10_0_killed",
        stopped: 1_799_140_290_602_000_000,
        clock_offset: 1_799_139_087_566_213_393,
        until: "2027-01-05T09:11:00Z",
    });
}
