//! What users of earlier releases rely on.

mod compatibility;
mod rolling_upgrade;
mod storage_0_10_0;
mod storage_0_11_0;
mod storage_0_2_0;
mod storage_0_3_0;
mod storage_0_4_0;
mod storage_0_5_0;
mod storage_0_6_0;
mod storage_0_7_0;
mod storage_0_8_0;
mod storage_0_9_0;
