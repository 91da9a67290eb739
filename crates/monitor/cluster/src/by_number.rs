//! Values by the number of a row. The rows of services begin far behind the last target, so each kind has its own array.

use std::ops::{Index, IndexMut};

/// A value for each target and each service.
#[derive(Debug, Default)]
pub struct ByNumber<T> {
    /// By the number of the target.
    pub targets: Vec<T>,
    /// By the number of the service.
    pub services: Vec<T>,
    /// The row of the first service.
    pub first_service: u32,
}

impl<T: Copy + Default> ByNumber<T> {
    /// Returns the value of a row; the default if there is none.
    pub fn get(&self, number: u32) -> T {
        let (is_service, index) = self.locate(number);
        let values = if is_service { &self.services } else { &self.targets };
        values.get(index).copied().unwrap_or_default()
    }

    /// Returns all rows that have a value.
    pub fn numbers(&self) -> impl Iterator<Item = u32> + use<T> {
        let services = self.first_service..self.first_service + self.services.len() as u32;
        (0..self.targets.len() as u32).chain(services)
    }

    /// Returns whether a row has a value.
    pub fn has(&self, number: u32) -> bool {
        let (is_service, index) = self.locate(number);
        index < if is_service { self.services.len() } else { self.targets.len() }
    }

    /// Adds and removes values, so that it has the same rows as `other`.
    pub fn resize_like<U>(&mut self, other: &ByNumber<U>) {
        self.targets.resize(other.targets.len(), T::default());
        self.services.resize(other.services.len(), T::default());
        self.first_service = other.first_service;
    }
}

impl<T> ByNumber<T> {
    /// Returns whether a row is that of a service, and its index among those of its kind.
    fn locate(&self, number: u32) -> (bool, usize) {
        match number.checked_sub(self.first_service) {
            Some(service) => (true, service as usize),
            None => (false, number as usize),
        }
    }
}

/// The values of a fleet without services.
impl<T> From<Vec<T>> for ByNumber<T> {
    fn from(targets: Vec<T>) -> Self {
        Self { targets, services: Vec::new(), first_service: u32::MAX }
    }
}

impl<T> Index<u32> for ByNumber<T> {
    type Output = T;

    fn index(&self, number: u32) -> &T {
        match self.locate(number) {
            (true, index) => &self.services[index],
            (false, index) => &self.targets[index],
        }
    }
}

impl<T> IndexMut<u32> for ByNumber<T> {
    fn index_mut(&mut self, number: u32) -> &mut T {
        match self.locate(number) {
            (true, index) => &mut self.services[index],
            (false, index) => &mut self.targets[index],
        }
    }
}
