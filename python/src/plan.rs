//! The simulator's fault plans, which `septa.testing` plays on a network of its own.

use std::{cell::OnceCell, num::NonZeroU32, time::Duration};

use pyo3::{exceptions::PyValueError, prelude::*};
use septa_sim_engine::{
    Crypto, LinkOptions, Menu, Order,
    plan::{self, Fault, FaultKind, PathFault, Restart, Timed},
    shrink_plan,
};

use crate::clock::duration;

/// The kinds of a test that names none.
const DEFAULT_KINDS: [FaultKind; 8] = [
    FaultKind::Partition,
    FaultKind::Reset,
    FaultKind::Crash,
    FaultKind::Pause,
    FaultKind::ClockPause,
    FaultKind::ClockDrift,
    FaultKind::CalendarJump,
    FaultKind::LateTimers,
];

/// Iterates over the kinds that a test can ask for. A simulated socket of Python has only one IP.
fn playable_kinds() -> impl Iterator<Item = FaultKind> {
    DEFAULT_KINDS.into_iter().chain(FaultKind::paths()).filter(|kind| *kind != FaultKind::ExtraIp)
}

/// The faults of a run. Times are in nanoseconds.
#[pyclass(frozen, module = "septa._native")]
pub(crate) struct Plan(plan::Plan);

/// The fields of `septa.testing._faults.Fault`, which describes them.
#[derive(IntoPyObject)]
struct FaultFields {
    text: String,
    kind: String,
    at: u128,
    length: u128,
    hosts: Vec<u32>,
    cuts: Vec<(u32, u32)>,
    amount: i128,
    aim: u16,
}

#[pymethods]
impl Plan {
    #[new]
    #[pyo3(signature = (text, names = None))]
    fn new(text: &str, names: Option<Vec<String>>) -> PyResult<Self> {
        let plan = text.parse::<plan::Plan>().map_err(|error| PyValueError::new_err(error.to_string()))?;
        let plan = plan.with_numbers(&borrowed(&names.unwrap_or_default())).map_err(PyValueError::new_err)?;
        if plan.link != playable_link(plan.link) {
            return Err(PyValueError::new_err("of a link, only latency and jitter are simulated in Python"));
        }
        match plan.faults.iter().find(|timed| amount(timed.fault).is_none()) {
            Some(timed) => Err(PyValueError::new_err(format!("'{}' is not simulated in Python", timed.fault))),
            None => Ok(Self(plan)),
        }
    }

    /// Return the names of the kinds of faults that `draw` takes.
    #[staticmethod]
    fn kinds() -> Vec<String> {
        playable_kinds().map(|kind| kind.to_string()).collect()
    }

    /// Return the names of the kinds of a test that names none.
    #[staticmethod]
    fn default_kinds() -> Vec<String> {
        DEFAULT_KINDS.iter().map(ToString::to_string).collect()
    }

    /// Return the plan of a seed. Network faults strike all `nodes`, and the others only the first `hosts` of them.
    #[staticmethod]
    fn draw(scenario: String, seed: u64, nodes: u32, hosts: usize, kinds: Vec<String>, seconds: f64) -> PyResult<Self> {
        let keeping_identity = |kind| if kind == FaultKind::Crash { FaultKind::Reboot } else { kind };
        let mut menu = Menu::standard(nodes);
        menu.hosts.truncate(hosts);
        menu.faults = playable_kinds().filter(|it| kinds.contains(&it.to_string())).map(keeping_identity).collect();
        menu.length = duration(seconds)?;
        menu.crypto = Some(Crypto::Real);

        let mut plan = menu.draw_among(seed, Some(nodes));
        plan.scenario = Some(scenario);
        plan.link = playable_link(plan.link);
        plan.faults.retain(|timed| amount(timed.fault).is_some());
        Ok(Self(plan))
    }

    #[getter]
    fn scenario(&self) -> Option<&str> {
        self.0.scenario.as_deref()
    }

    #[getter]
    fn seed(&self) -> u64 {
        self.0.seed
    }

    #[getter]
    fn is_order_seeded(&self) -> bool {
        self.0.order == Order::Seeded
    }

    #[getter]
    fn latency(&self) -> u128 {
        self.0.link.latency.as_nanos()
    }

    #[getter]
    fn jitter(&self) -> u128 {
        self.0.link.jitter.as_nanos()
    }

    #[getter]
    fn heal(&self) -> u128 {
        self.0.heal.as_nanos()
    }

    /// Return the faults among the hosts with these names.
    fn faults(&self, names: Vec<String>) -> Vec<FaultFields> {
        let names = borrowed(&names);
        self.0.faults.iter().map(|timed| fields(timed, &names)).collect()
    }

    /// Return the text for people, with names in place of numbers.
    fn with_names(&self, names: Vec<String>) -> String {
        self.0.with_names(&borrowed(&names))
    }

    /// Return the text for a file, with the names in comments.
    fn with_legend(&self, names: Vec<String>) -> String {
        self.0.with_legend(&borrowed(&names))
    }

    /// Return the smallest failing plan, and whether it is known to need each of its faults.
    ///
    /// `draw` returns the plan of a seed. `fails` plays a plan, and returns the time of its failure or None.
    fn shrink(
        &self,
        took: u64,
        max_plays: u32,
        draw: &Bound<'_, PyAny>,
        fails: &Bound<'_, PyAny>,
    ) -> PyResult<(Self, bool)> {
        let error = OnceCell::new();
        let draw = |seed: u64| {
            let drawn = until_error(&error, || Ok(draw.call1((seed,))?.cast::<Self>()?.get().0.clone()));
            drawn.unwrap_or_else(|| plan::Plan::calm(seed))
        };
        let fails = |plan: &plan::Plan| {
            let took = until_error(&error, || fails.call1((Self(plan.clone()),))?.extract::<Option<u64>>());
            took.flatten().map(Duration::from_nanos)
        };

        let (smallest, is_minimal) = shrink_plan(&self.0, Duration::from_nanos(took), max_plays, &draw, &fails);
        error.into_inner().map_or(Ok((Self(smallest), is_minimal)), Err)
    }
}

/// Calls Python unless an earlier call has raised an exception, such as that of Ctrl-C. `first` keeps the exception.
fn until_error<T>(first: &OnceCell<PyErr>, call: impl FnOnce() -> PyResult<T>) -> Option<T> {
    if first.get().is_some() {
        return None;
    }
    match call() {
        Ok(value) => Some(value),
        Err(error) => {
            let _ = first.set(error);
            None
        }
    }
}

fn borrowed(names: &[String]) -> Vec<&str> {
    names.iter().map(String::as_str).collect()
}

fn playable_link(link: LinkOptions) -> LinkOptions {
    LinkOptions { latency: link.latency, jitter: link.jitter, ..LinkOptions::default() }
}

/// Returns the parameter of a fault, 0 if it has none, or `None` if Python cannot play the fault.
fn amount(fault: Fault) -> Option<i128> {
    match fault {
        Fault::Reset { after, .. } => Some(after.into()),
        Fault::CalendarJump { seconds, .. } => Some(seconds.into()),
        Fault::ClockDrift { ppm, .. } => Some(ppm.into()),
        Fault::LateTimers { by, .. } => by.as_nanos().try_into().ok(),
        Fault::Path { how: PathFault::SlowLink(bandwidth), .. } => Some(bandwidth.into()),
        Fault::Path { how: PathFault::BlockUdpFrom, .. } => None,
        Fault::Path { .. } => playable_kinds().any(|kind| kind == fault.kind()).then_some(0),
        Fault::Stall { .. }
        | Fault::Partition { .. }
        | Fault::Isolate { .. }
        | Fault::Split { .. }
        | Fault::Crash { restart: Restart::Same, .. }
        | Fault::Pause { .. }
        | Fault::ClockPause { .. }
        | Fault::UnevenLinks
        | Fault::Aimed { points: None, .. } => Some(0),
        _ => None,
    }
}

fn fields(timed: &Timed, names: &[&str]) -> FaultFields {
    let fault = timed.fault.unaimed();
    let numbers = (1..).take(names.len());
    let directions = numbers.clone().flat_map(|from| numbers.clone().map(move |to| (from, to)));
    FaultFields {
        text: plan::fault_with_names(&fault.to_string(), names),
        kind: fault.kind().to_string(),
        at: timed.at.as_nanos(),
        length: timed.length.as_nanos(),
        hosts: fault.hosts().map(NonZeroU32::get).collect(),
        cuts: directions.filter(|(from, to)| fault.cuts(*from, *to)).collect(),
        amount: amount(fault).unwrap_or_default(),
        aim: if let Fault::Aimed { after, .. } = timed.fault { after } else { 0 },
    }
}
