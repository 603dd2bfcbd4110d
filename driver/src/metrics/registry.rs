//! Passes metrics to `prometheus-client` at each scrape.

use std::fmt;

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::{MetricType, counter::ConstCounter},
    registry::Registry,
};

use super::{Metrics, Source, Value};

/// Who registers a family. A page must not describe one twice, so each name belongs to one part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    Node,
    Mesh,
    Dht,
    Content,
    Cluster,
}

impl Part {
    fn of(name: &str) -> Self {
        match name.strip_prefix("septa_").and_then(|name| name.split('_').next()) {
            Some("gossip" | "topic") => Self::Mesh,
            Some("dht") => Self::Dht,
            Some("content") => Self::Content,
            Some("cache" | "cluster" | "members" | "state") => Self::Cluster,
            _ => Self::Node,
        }
    }
}

pub(crate) fn register(registry: &mut Registry, part: Part, source: impl Source + 'static) {
    registry.register_collector(Box::new(Registered(part, Box::new(source))));
}

struct Registered(Part, Box<dyn Source>);

impl Collector for Registered {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut metrics = Metrics::default();
        self.1.collect(&mut metrics);
        for family in metrics.families().filter(|family| Part::of(family.name) == self.0) {
            let (name, kind) = match (family.samples.values().next(), family.name.strip_suffix("_total")) {
                (Some(Value::Histogram(_)), _) => (family.name, MetricType::Histogram),
                (_, Some(stem)) => (stem, MetricType::Counter),
                (_, None) => (family.name, MetricType::Gauge),
            };
            let mut described = Some(encoder.encode_descriptor(name, family.help, None, kind)?);
            // A sample without labels uses up the encoder, so it comes last.
            for (labels, value) in family.samples.iter().rev() {
                match described.take_if(|_| labels.is_empty()) {
                    Some(described) => encode(described, kind, value)?,
                    None => encode(described.as_mut().ok_or(fmt::Error)?.encode_family(labels)?, kind, value)?,
                }
            }
        }
        Ok(())
    }
}

fn encode(mut encoder: MetricEncoder<'_>, kind: MetricType, value: &Value) -> fmt::Result {
    match (value, kind) {
        (Value::Count(count), MetricType::Counter) => ConstCounter::new(*count).encode(encoder),
        (Value::Time(time), MetricType::Counter) => ConstCounter::new(time.as_secs_f64()).encode(encoder),
        (Value::Count(count), _) => encoder.encode_gauge(&i64::try_from(*count).unwrap_or(i64::MAX)),
        (Value::Time(time), _) => encoder.encode_gauge(&time.as_secs_f64()),
        (Value::Histogram(histogram), _) => {
            let buckets =
                histogram.buckets().map(|(bound, count)| (bound.map_or(f64::INFINITY, |it| it.as_secs_f64()), count));
            let sum = histogram.sum().as_secs_f64();
            let buckets = Vec::from_iter(buckets);
            encoder.encode_histogram::<NoLabelSet>(sum, histogram.count(), &buckets, None)
        }
    }
}

impl fmt::Debug for Registered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
