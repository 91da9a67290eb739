//! Several monitors that agree.

mod actions;
mod catching_up;
mod evidence;
mod half_broken;
mod leader;
mod membership;
mod one_history;
mod quorum;
mod services;
mod shares;
