//! A storage folder that version 0.7.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_6_0`].

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_7_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_7_0",
        stopped: 1_798_899_497_391_397_778,
        clock_offset: 1_798_884_732_293_327_673,
        until: "2027-01-02T14:18:00Z",
    });
}
