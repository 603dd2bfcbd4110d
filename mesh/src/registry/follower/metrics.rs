//! Counts publications and searches.

use alloc::{string::ToString, sync::Arc, vec::Vec};

use septa_core::metrics::Metrics;

use super::Follower;
use crate::registry::{Filter, Release};

impl Follower {
    /// Returns the result of [`search_filtered`](crate::registry::Catalogue::search_filtered), and counts the search.
    pub fn search(&mut self, query: &str, filter: &Filter) -> Vec<Arc<Release>> {
        let hits = Vec::from_iter(self.catalogue().search_filtered(query, filter).into_iter().cloned());
        self.searches.count(if hits.is_empty() { "empty" } else { "found" });
        hits
    }

    /// Counts a publication that has failed before its records were appended. For the driver.
    pub fn count_failed_publication(&mut self, code: &'static str) {
        self.publications.count(code);
    }

    pub(super) fn add_metrics(&self, metrics: &mut Metrics) {
        let key = self.catalogue().owner().to_string();
        let registry = ("registry", key.as_str());
        let help = "Releases of all publishers that this node knows, including withdrawn ones.";
        metrics.add("septa_registry_releases", help, &[registry], self.catalogue().log().len());
        for (outcome, count) in self.publications.with(&["ok"]) {
            let help = "Attempts of this node to publish a release.";
            metrics.add("septa_registry_publications_total", help, &[registry, ("outcome", outcome)], count);
        }
        for (outcome, count) in self.searches.with(&["found", "empty"]) {
            let help = "Searches of the catalogue at this node.";
            metrics.add("septa_registry_searches_total", help, &[registry, ("outcome", outcome)], count);
        }
    }
}
