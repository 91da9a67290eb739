//! Groups the commands of `heartprobe --help` under headings, which clap does only for options.

use std::fmt;

use clap::{Command, Subcommand};

const GROUPS: [(&str, &[&str]); 6] = [
    ("Start", &["demo", "run"]),
    (
        "Configure",
        &["init", "import", "keygen", "check-config", "beat-urls", "extract", "generate"],
    ),
    (
        "Watch the fleet",
        &[
            "top",
            "status",
            "incidents",
            "targets",
            "services",
            "ask",
            "events",
            "jobs",
            "mesh",
            "report",
        ],
    ),
    ("Operate the monitor", &["reload", "maintenance", "actions", "cluster", "health"]),
    ("On the hosts", &["agent", "reflect", "beat", "guard"]),
    ("Test and diagnose", &["ping", "check-kernel", "replay", "simulate", "version"]),
];

/// The end of the help and of the main man page.
pub const MANUAL: &str = "The manual, which help and messages cite as docs/NAME.md, is installed \
    in /usr/share/doc/heartprobe. Without a package, `heartprobe extract FOLDER` writes it.";

/// Returns clap's help template for a program with these commands.
pub fn template<Commands: Subcommand>() -> String {
    let program = Commands::augment_subcommands(Command::new("heartprobe"));
    let styles = program.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let template = fmt::from_fn(|f| {
        f.write_str("{about-with-newline}\n{usage-heading} {usage}\n")?;
        for (heading, names) in GROUPS {
            writeln!(f, "\n{header}{heading}:{header:#}")?;
            for name in names {
                let about = program.find_subcommand(name).and_then(Command::get_about);
                let about = about.cloned().unwrap_or_default();
                writeln!(f, "  {literal}{name:12}{literal:#}  {about}")?;
            }
        }
        writeln!(f, "\n{header}Options:{header:#}\n{{options}}\n")?;
        f.write_str("`heartprobe help COMMAND` describes a command.{after-help}")
    });
    template.to_string()
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Cli;

    #[test]
    fn every_command_is_under_one_heading() {
        let program = Cli::command();
        let visible = program.get_subcommands().filter(|one| !one.is_hide_set());
        let mut commands: Vec<_> = visible.map(Command::get_name).collect();
        let mut listed = GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
        let help = Cli::command().render_help().to_string();
        assert!(help.contains("\nStart:\n  demo          Watch"), "{help}");
    }
}
