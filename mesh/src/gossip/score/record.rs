//! The counts of one peer, and the score that follows from them.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::Instant;

use super::{Scoring, TopicScoring};
use crate::gossip::state::keys::TopicKey;

pub(super) struct Parameters {
    /// Its own `topics` are empty.
    pub(super) general: Scoring,
    /// Only the application adds entries.
    pub(super) topics: BTreeMap<TopicKey, TopicScoring>,
}

/// The counts of a peer on one topic.
#[derive(Default, PartialEq)]
pub(super) struct Counts {
    /// `None` outside the mesh.
    grafted_at: Option<Instant>,
    /// As of the last decay.
    time_in_mesh: Duration,
    first_deliveries: f64,
    mesh_deliveries: f64,
    mesh_failures: f64,
    invalid_deliveries: f64,
}

impl Counts {
    pub(super) fn join_mesh(&mut self, now: Instant) {
        self.grafted_at.get_or_insert(now);
    }

    /// Turns the deficit of deliveries (P3) into a penalty that decays (P3b), as rust-libp2p does.
    ///
    /// go-libp2p also goes on counting P3 until the next graft. A peer outside the mesh cannot lower its deficit, and
    /// one with a negative score is not grafted, so a quiet spell could keep an honest peer out for good.
    pub(super) fn leave_mesh(&mut self, topic: &TopicScoring) {
        self.mesh_failures += self.squared_deficit(topic);
        self.grafted_at = None;
        self.time_in_mesh = Duration::ZERO;
    }

    pub(super) fn add_delivery(&mut self, topic: &TopicScoring, is_first: bool) {
        if is_first {
            self.first_deliveries += 1.0;
        }
        if self.grafted_at.is_some() {
            self.mesh_deliveries += 1.0;
        }
        self.apply_caps(topic);
    }

    pub(super) fn add_invalid(&mut self, _: &TopicScoring) {
        self.invalid_deliveries += 1.0;
    }

    fn apply_caps(&mut self, topic: &TopicScoring) {
        self.first_deliveries = self.first_deliveries.min(topic.first_message_deliveries_cap);
        self.mesh_deliveries = self.mesh_deliveries.min(topic.mesh_message_deliveries_cap);
    }

    fn squared_deficit(&self, topic: &TopicScoring) -> f64 {
        let is_active = self.time_in_mesh > topic.mesh_message_deliveries_activation;
        if is_active { squared_excess(topic.mesh_message_deliveries_threshold, self.mesh_deliveries) } else { 0.0 }
    }

    fn score(&self, topic: &TopicScoring) -> f64 {
        let quantum = topic.time_in_mesh_quantum;
        let quanta = if quantum.is_zero() { 0.0 } else { self.time_in_mesh.div_duration_f64(quantum) };

        let sum = quanta.min(topic.time_in_mesh_cap) * topic.time_in_mesh_weight
            + self.first_deliveries * topic.first_message_deliveries_weight
            + self.squared_deficit(topic) * topic.mesh_message_deliveries_weight
            + self.mesh_failures * topic.mesh_failure_penalty_weight
            + self.invalid_deliveries * self.invalid_deliveries * topic.invalid_message_deliveries_weight;
        sum * topic.topic_weight
    }
}

#[derive(Default)]
pub(super) struct Record {
    /// Sorted, and only of topics with parameters.
    topics: Vec<(TopicKey, Counts)>,
    pub(super) application: f64,
    /// The number of connected peers on its address, itself included; 0 if it is exempt or disconnected.
    pub(super) colocated: usize,
    pub(super) misbehaviour: f64,
}

impl Record {
    pub(super) fn is_blank(&self) -> bool {
        self.topics.is_empty() && self.application == 0.0 && self.misbehaviour == 0.0
    }

    pub(super) fn score(&self, Parameters { general, topics }: &Parameters) -> f64 {
        let mut score: f64 = self.topics.iter().filter_map(|(key, counts)| Some(counts.score(topics.get(key)?))).sum();
        if general.topic_score_cap > 0.0 {
            score = score.min(general.topic_score_cap);
        }

        let colocation = squared_excess(self.colocated as f64, general.ip_colocation_factor_threshold);
        let behaviour = squared_excess(self.misbehaviour, general.behaviour_penalty_threshold);
        score
            + self.application * general.app_specific_weight
            + colocation * general.ip_colocation_factor_weight
            + behaviour * general.behaviour_penalty_weight
    }

    /// Changes the counts on a topic, if the topic has parameters.
    pub(super) fn update(
        &mut self,
        parameters: &Parameters,
        key: TopicKey,
        change: impl FnOnce(&mut Counts, &TopicScoring),
    ) {
        let Some(topic) = parameters.topics.get(&key) else { return };
        let index = self.topics.partition_point(|(known, _)| *known < key);
        match self.topics.get_mut(index) {
            Some((known, counts)) if *known == key => change(counts, topic),
            _ => {
                let mut counts = Counts::default();
                change(&mut counts, topic);
                self.topics.insert(index, (key, counts));
            }
        }
    }

    /// Changes the counts on all topics, and forgets those that no longer matter.
    fn update_all(&mut self, parameters: &Parameters, change: impl Fn(&mut Counts, &TopicScoring)) {
        self.topics.retain_mut(|(key, counts)| {
            let Some(topic) = parameters.topics.get(key) else { return false };
            change(counts, topic);
            *counts != Counts::default()
        });
    }

    /// Follows a change of the parameters.
    pub(super) fn conform(&mut self, parameters: &Parameters) {
        self.update_all(parameters, Counts::apply_caps);
    }

    pub(super) fn decay(&mut self, now: Instant, parameters: &Parameters) {
        let decay = |count: &mut f64, factor: f64| {
            *count *= factor;
            if *count < parameters.general.decay_to_zero {
                *count = 0.0;
            }
        };

        decay(&mut self.misbehaviour, parameters.general.behaviour_penalty_decay);
        self.update_all(parameters, |counts, topic| {
            decay(&mut counts.first_deliveries, topic.first_message_deliveries_decay);
            decay(&mut counts.mesh_deliveries, topic.mesh_message_deliveries_decay);
            decay(&mut counts.mesh_failures, topic.mesh_failure_penalty_decay);
            decay(&mut counts.invalid_deliveries, topic.invalid_message_deliveries_decay);
            counts.time_in_mesh = now.saturating_duration_since(counts.grafted_at.unwrap_or(now));
        });
    }

    /// Keeps only the application's score.
    pub(super) fn clear_counts(&mut self) {
        *self = Self { application: self.application, ..Self::default() };
    }

    /// Drops the peer's credit, and keeps its penalties if they have outweighed that.
    pub(super) fn disconnect(&mut self, parameters: &Parameters) {
        if self.score(parameters) > 0.0 {
            return self.clear_counts();
        }

        self.colocated = 0;
        self.update_all(parameters, |counts, topic| {
            counts.first_deliveries = 0.0;
            counts.leave_mesh(topic);
        });
        self.topics.shrink_to_fit();
    }
}

fn squared_excess(value: f64, limit: f64) -> f64 {
    let excess = (value - limit).max(0.0);
    excess * excess
}
