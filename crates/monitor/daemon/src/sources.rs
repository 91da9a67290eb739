//! Sources of targets besides the configuration and DNS. A source delivers when it can, and nobody waits for it.

mod adoption;
mod emptied;
mod files;
mod saved_lists;

pub use self::{
    adoption::Adoption,
    files::{Files, Listed},
};
