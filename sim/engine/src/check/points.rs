//! Finds the `sometimes!` points and fail points that the runs of a check have missed.

use crate::{
    Summary,
    site::{Site, SiteKind},
};

/// Maximum number of points in a warning. A program also has the points of its other tests.
const MAX_LISTED: usize = 10;

/// Returns a warning if a point of this kind never counted.
pub(super) fn missed(kind: SiteKind, summary: &Summary) -> Option<String> {
    let mut sites = kind.sites();
    sites.retain(|site| summary.coverage.get(site.name).is_none_or(|count| *count == 0));
    let verb = match kind {
        SiteKind::Sometimes => "held",
        SiteKind::FailPoint => "fired",
    };
    (!sites.is_empty()).then(|| format!("{kind} never {verb}:{}", list(&sites)))
}

fn list(sites: &[&Site]) -> String {
    let mut text = String::new();
    for Site { name, file, line, .. } in sites.iter().take(MAX_LISTED) {
        text += &format!("\n    {name:?} at {file}:{line}");
    }
    if sites.len() > MAX_LISTED {
        text += &format!("\n    and {} more", sites.len() - MAX_LISTED);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_escaped_and_limited() {
        let site = Site::new(SiteKind::Sometimes, "\x1b[2J", "a.rs", 7);
        let full = "\n    \"\\u{1b}[2J\" at a.rs:7".repeat(MAX_LISTED);
        assert_eq!(list(&[&site; MAX_LISTED]), full);
        assert_eq!(list(&[&site; MAX_LISTED + 1]), full + "\n    and 1 more");
    }
}
