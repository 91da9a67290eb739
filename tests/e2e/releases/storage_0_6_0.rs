//! A storage folder that version 0.6.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_5_0`], and the group `batch` has scaled to
//! zero. Its failover would start if the stored cause were no longer recognised.

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_6_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_6_0",
        stopped: 1_798_837_877_443_570_954,
        clock_offset: 1_798_836_413_513_363_179,
        until: "2027-01-01T21:11:00Z",
    });
}
