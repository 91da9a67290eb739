//! A storage folder that version 0.9.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_8_0`], without the group `batch`. The check of
//! `api` failed with HTTP 503 and an output. No agent runs in this test, so only the storage has
//! that reason. The answers also have the steps of actions, the facts of causes, and counts of
//! pings.

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_9_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_9_0",
        stopped: 1_799_096_614_550_063_169,
        clock_offset: 1_799_095_488_722_697_865,
        until: "2027-01-04T21:03:00Z",
    });
}
