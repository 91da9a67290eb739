//! Tells which flags of `heartprobe run` the user wrote, even with their default values.

use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};

#[derive(Debug)]
pub struct GivenFlags(ArgMatches);

impl GivenFlags {
    /// Returns whether a flag of `T` whose name begins with `prefix` was given.
    pub fn has_prefix<T: Args>(&self, prefix: &str) -> bool {
        let command = T::augment_args(Command::new("run"));
        command.get_arguments().any(|flag| {
            flag.get_long().is_some_and(|name| name.starts_with(prefix))
                && self.0.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
        })
    }
}

impl FromArgMatches for GivenFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.clone()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.clone_from(matches);
        Ok(())
    }
}

impl Args for GivenFlags {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
