//! The list of commands in `septa --help`, grouped by task. clap can only list them under one heading.

use std::fmt::Write;

use clap::{Command, builder::StyledStr};

/// The headings and their commands, in the order in which they are shown.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Try the library", &["demo", "sim"]),
    ("Talk to peers", &["listen", "ping", "identify", "echo", "perf", "id", "relay", "dht", "chat"]),
    ("Send files", &["send", "recv"]),
    (
        "Share packages",
        &[
            "publish",
            "yank",
            "owner",
            "admit",
            "remove",
            "follow",
            "unfollow",
            "search",
            "versions",
            "get",
            "subscribe",
        ],
    ),
    ("Run a cluster", &["key", "node", "members", "state", "cache", "topic", "ready", "leave"]),
    ("Look into a running node", &["inspect", "ban", "unban"]),
    ("Set up the shell", &["completions"]),
];

/// Replaces the list of commands in the help of `command` with the groups, wrapped to `columns`.
///
/// Only the template changes. Hiding the commands instead would also remove them from the completions.
pub(super) fn grouped(command: Command, columns: usize) -> Command {
    let (header, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let name_width = command.get_subcommands().map(|listed| listed.get_name().len()).max().unwrap_or(0);
    let next_line = format!("\n{}", " ".repeat(name_width + 4));
    let mut template = StyledStr::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for listed in names.iter().filter_map(|name| command.find_subcommand(name)) {
            let about = listed.get_about().map(ToString::to_string).unwrap_or_default();
            let about = textwrap::wrap(&about, columns.saturating_sub(name_width + 4).max(20)).join(&next_line);
            let _ = writeln!(template, "  {literal}{:name_width$}{literal:#}  {about}", listed.get_name());
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::{GROUPS, grouped};
    use crate::args::Cli;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let cli = Cli::command();
        let mut commands: Vec<_> = cli.get_subcommands().map(|command| command.get_name()).collect();
        let mut listed: Vec<_> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        listed.sort_unstable();
        assert_eq!(listed, commands);
    }

    #[test]
    fn the_help_fits_80_columns_and_describes_every_command() {
        let help = grouped(Cli::command(), 80).render_long_help().to_string();
        assert_eq!(help.lines().find(|line| line.chars().count() > 80), None);
        let unspaced = |text: &str| text.split_whitespace().collect::<String>();
        for command in Cli::command().get_subcommands() {
            let entry = format!("{} {}", command.get_name(), command.get_about().unwrap());
            assert!(unspaced(&help).contains(&unspaced(&entry)), "{entry} is missing in:\n{help}");
        }
    }
}
