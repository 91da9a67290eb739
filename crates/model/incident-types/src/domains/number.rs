//! The number of a failure domain.

use std::ops::{Index, IndexMut};

/// The number of a domain. It has 32 bits, because each cohort lists about ten.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Domain(pub(super) u32);

impl<T> Index<Domain> for Vec<T> {
    type Output = T;

    fn index(&self, domain: Domain) -> &T {
        &self[domain.0 as usize]
    }
}

impl<T> IndexMut<Domain> for Vec<T> {
    fn index_mut(&mut self, domain: Domain) -> &mut T {
        &mut self[domain.0 as usize]
    }
}
