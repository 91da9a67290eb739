//! The numbers of targets, services, rows, classes, next hops and interfaces: each has its own
//! type, so that none can be used for another.

use core::ops::Index;

macro_rules! index {
    ($(#[$doc:meta])* $name:ident($number:ty)) => {
        $(#[$doc])*
        #[repr(transparent)]
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $number);

        impl $name {
            /// Returns the number as a `usize`.
            #[inline(always)]
            pub const fn get(self) -> usize {
                self.0 as usize
            }
        }

        impl<T> Index<$name> for [T] {
            type Output = T;

            #[inline(always)]
            fn index(&self, index: $name) -> &T {
                &self[index.get()]
            }
        }
    };
}

index! {
    /// A target's number in the fleet, which is also the number of its row.
    TargetIndex(u32)
}

index! {
    /// A service, by its number in the fleet.
    ServiceIndex(u32)
}

index! {
    /// A row of the table. The rows of services follow the rows of targets.
    RowIndex(u32)
}

index! {
    /// A class of targets, by its number in the fleet.
    ClassIndex(u16)
}

index! {
    /// An index into the map of next hops; 0 means unknown.
    HopIndex(u32)
}

index! {
    /// The kernel's ifindex of an interface; 0 means unknown.
    InterfaceIndex(u32)
}

impl InterfaceIndex {
    /// Returns whether it is the number of an interface.
    pub const fn is_known(self) -> bool {
        self.0 != 0
    }
}
