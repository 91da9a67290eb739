//! A storage folder that version 0.8.0 has written. Change none of its files.
//!
//! The story is that of [`crate::releases::storage_0_6_0`], with a rule that drains dead hosts. At
//! the end the service `api` had failed. Its restart would run again if the stored order were lost.

use heartprobe_tests::require_root;

use crate::releases::storage_0_3_0::{Recording, assert_continued};

#[test]
fn storage_of_0_8_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_8_0",
        stopped: 1_799_039_897_142_134_504,
        clock_offset: 1_799_024_623_844_271_947,
        until: "2027-01-04T05:18:00Z",
    });
}
