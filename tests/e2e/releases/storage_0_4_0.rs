//! A storage folder that version 0.4.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_3_0`], with a further host that has no route.

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_4_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_4_0",
        stopped: 1_798_683_617_157_810_374,
        clock_offset: 1_798_680_855_757_292_692,
        until: "2026-12-31T02:20:00Z",
    });
}
