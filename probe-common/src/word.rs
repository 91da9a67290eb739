//! Atomic integers that also compile for BPF.
//!
//! On the host these are the types of `core`. For BPF up to instruction set v3, LLVM 22 cannot
//! select atomic loads and stores, even relaxed ones. Aligned BPF accesses do not tear, so volatile
//! accesses replace them, like the kernel's `READ_ONCE` and `WRITE_ONCE`. LLVM also compiles a
//! relaxed `fetch_add` without `BPF_FETCH`, which returns the addend, so the wrappers use a
//! stronger ordering.

#[cfg(not(target_arch = "bpf"))]
pub use core::sync::atomic::{AtomicU8, AtomicU16, AtomicU32, AtomicU64};

#[cfg(target_arch = "bpf")]
pub use bpf::{AtomicU8, AtomicU16, AtomicU32, AtomicU64};

/// Loads a word with acquire ordering.
#[inline(always)]
pub fn load_acquire(word: &AtomicU32) -> u32 {
    let order = core::sync::atomic::Ordering::Acquire;
    if cfg!(target_arch = "bpf") {
        // Instruction set v3 has no load-acquire, but an atomic with `BPF_FETCH` is a full barrier.
        word.fetch_add(0, order)
    } else {
        word.load(order)
    }
}

#[cfg(target_arch = "bpf")]
#[expect(
    unsafe_code,
    clippy::undocumented_unsafe_blocks,
    reason = "volatile access through the pointer of an atomic, valid as long as the atomic is"
)]
mod bpf {
    use core::{
        cell::Cell,
        sync::atomic::{self, Ordering},
    };

    macro_rules! word {
        ($name:ident, $inner:ty, $value:ty) => {
            /// The BPF replacement for the type in `core::sync::atomic`.
            #[repr(transparent)]
            #[derive(Debug, Default)]
            pub struct $name($inner);

            impl $name {
                /// Loads the value, without ordering.
                #[inline(always)]
                pub fn load(&self, _order: Ordering) -> $value {
                    unsafe { self.0.as_ptr().read_volatile() }
                }

                /// Stores a value, without ordering.
                #[inline(always)]
                pub fn store(&self, value: $value, _order: Ordering) {
                    unsafe { self.0.as_ptr().write_volatile(value) }
                }
            }
        };
    }

    // The target has no atomic bytes.
    word!(AtomicU8, Cell<u8>, u8);
    word!(AtomicU16, atomic::AtomicU16, u16);
    word!(AtomicU32, atomic::AtomicU32, u32);
    word!(AtomicU64, atomic::AtomicU64, u64);

    impl AtomicU32 {
        /// Adds atomically, and returns the previous value.
        #[inline(always)]
        pub fn fetch_add(&self, value: u32, _order: Ordering) -> u32 {
            self.0.fetch_add(value, Ordering::AcqRel)
        }

        /// Applies XOR atomically, and returns the previous value.
        #[inline(always)]
        pub fn fetch_xor(&self, value: u32, _order: Ordering) -> u32 {
            self.0.fetch_xor(value, Ordering::AcqRel)
        }
    }

    impl AtomicU64 {
        /// Applies AND atomically, and returns the previous value.
        #[inline(always)]
        pub fn fetch_and(&self, value: u64, order: Ordering) -> u64 {
            self.0.fetch_and(value, order)
        }

        /// Applies OR atomically, and returns the previous value.
        #[inline(always)]
        pub fn fetch_or(&self, value: u64, order: Ordering) -> u64 {
            self.0.fetch_or(value, order)
        }
    }
}
