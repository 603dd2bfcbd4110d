//! Converts between the numbers of hosts and their names. `names[0]` is the name of host 1.

use std::collections::BTreeSet;

use super::{Fault, Plan, Timed, hosts, named};

impl Plan {
    /// Returns the text of the plan with names in place of numbers.
    #[doc(hidden)]
    pub fn with_names(&self, names: &[&str]) -> String {
        let written = Vec::from_iter(names.iter().map(|name| named::written(name)));
        let names = Vec::from_iter(written.iter().map(String::as_str));

        let mut text = Self { faults: Vec::new(), ..self.clone() }.to_string();
        for timed in &self.faults {
            let fault = timed.fault.to_string();
            text += &timed.to_string().replace(&fault, &fault_with_names(&fault, &names));
            text.push('\n');
        }
        text
    }

    /// Returns the plan with numbers in place of names.
    ///
    /// # Errors
    /// A name is not that of exactly one host.
    #[doc(hidden)]
    pub fn with_numbers(&self, names: &[&str]) -> Result<Self, String> {
        let mut faults = Vec::new();
        for timed in &self.faults {
            faults.extend(number_hosts(timed, names)?);
        }
        Ok(Self { faults, ..self.clone() })
    }

    /// Returns comment lines that explain the parameters of its faults.
    pub(crate) fn footnotes(&self) -> String {
        let notes = BTreeSet::from_iter(self.faults.iter().filter_map(|timed| timed.fault.explain_after()));
        notes.iter().map(|note| format!("# {note}\n")).collect()
    }

    /// Returns the text of the plan, followed by a comment with the name of each host.
    #[doc(hidden)]
    pub fn with_legend(&self, names: &[&str]) -> String {
        let mut text = self.to_string();
        for (number, name) in (1..).zip(names) {
            text += &format!("# {number} is {name:?}\n");
        }
        text
    }
}

/// Returns the faults that a fault with names stands for. Any other fault is returned as it is.
pub(crate) fn number_hosts(timed: &Timed, names: &[&str]) -> Result<Vec<Timed>, String> {
    let Fault::Named { text, .. } = timed.fault else { return Ok(vec![timed.clone()]) };
    let numbered = named::with_numbers(text.0, |name| {
        let mut matching = (1..).zip(names).filter(|(_, other)| named::quoted(other) == name);
        match (matching.next(), matching.next()) {
            (Some((number, _)), None) => Ok(number),
            (Some(_), Some(_)) => Err(format!("'{text}': several hosts are named {name}; use numbers")),
            (None, _) if names.is_empty() => Err(format!("'{text}': the scenario has no `host_names`; use numbers")),
            (None, _) => Err(format!("'{text}': no host is named {name}; the names are {names:?}")),
        }
    })?;
    let faults = Fault::parse(&numbered, timed.length)?;
    Ok(faults.into_iter().map(|fault| Timed { fault, ..*timed }).collect())
}

/// Replaces the numbers of hosts in the text of a fault, where they are always the second word.
pub fn fault_with_names(fault: &str, names: &[&str]) -> String {
    let mut words = Vec::from_iter(fault.split(' ').map(str::to_owned));
    if let [verb, targets, ..] = words.as_mut_slice()
        && let Some(named) = name_targets(verb, targets, names)
    {
        *targets = named;
    }
    words.join(" ")
}

/// Returns `None` if one of the hosts has no name.
fn name_targets(verb: &str, targets: &str, names: &[&str]) -> Option<String> {
    let (separator, shown) = match verb {
        _ if targets.contains('>') => ('>', " -> "),
        "split" | "lockstep" => ('|', " | "),
        _ => ('-', " <-> "),
    };
    let mut sides = Vec::new();
    for side in targets.split(separator) {
        let hosts = hosts::read(side).ok()?;
        let named: Option<Vec<&str>> = hosts.iter().map(|host| names.get(host.get() as usize - 1).copied()).collect();
        sides.push(named?.join(", "));
    }
    Some(sides.join(shown))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_of_hosts_become_names() {
        let names = ["a", "b", "c", "d", "e", "node-1"];
        for (fault, named) in [
            ("reset 1-6 after=2", "reset a <-> node-1 after=2"),
            ("stall 2>1", "stall b -> a"),
            ("split 1-5|6", "split a, b, c, d, e | node-1"),
            ("split 1,3>2", "split a, c -> b"),
            ("calendar-jump 3 seconds=-1", "calendar-jump c seconds=-1"),
            ("lockstep 1-5 every=1s", "lockstep a, b, c, d, e every=1s"),
            ("uneven-links", "uneven-links"),
            ("partition 1-7", "partition 1-7"),
        ] {
            assert_eq!(fault_with_names(fault, &names), named);
        }
    }
}
