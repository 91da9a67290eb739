//! The six rules, and the choice of scopes, in virtual time.

mod fleet;
mod jobs;
mod loss;
mod rules;
mod scenarios;
mod scopes;
mod world;
