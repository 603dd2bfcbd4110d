//! Shows plans with the names of their hosts. `names[0]` is the name of host 1.

use super::{Plan, hosts};

impl Plan {
    /// Returns the text of the plan with names in place of numbers. It is for people, and cannot be parsed.
    #[doc(hidden)]
    pub fn with_names(&self, names: &[&str]) -> String {
        let mut text = Self { faults: Vec::new(), ..self.clone() }.to_string();
        for timed in &self.faults {
            let fault = timed.fault.to_string();
            text += &timed.to_string().replace(&fault, &fault_with_names(&fault, names));
            text.push('\n');
        }
        text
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
