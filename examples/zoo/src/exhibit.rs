//! Turns an application into a simulated test.

use std::time::Duration;

use septa::sim::{Context, Test};

use crate::host::{Host, Workload, name_of};

/// How long recovery can take. After a minute of failed dials, a node waits about as long again before the next one.
const RECOVERY: Duration = Duration::from_secs(120);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// An application.
///
/// The state of a host is in the variables of [`run`](Self::run), and on its disk. The records with which the promise is
/// checked are in [`Context::shared`], where they survive crashes.
pub(crate) trait App: Send + Sync + 'static {
    const NAME: &str;
    const HOSTS: u32;
    /// The promise that the bug breaks.
    const PROMISE: &str;

    fn new(is_fixed: bool) -> Self;

    /// Runs on each host, and again after each of its crashes.
    fn run(&self, host: &Host) -> impl Future<Output = ()> + Send;

    /// Checks a promise that only has to hold some time after the faults and the workload have ended.
    fn settled(_cx: &Context) -> Result<(), String> {
        Ok(())
    }
}

/// An application with its bug, and its fixed twin. Both get the standard faults.
#[derive(Debug)]
pub struct Exhibit {
    /// The promise that the bug breaks, as [`Failed::cause`](septa::sim::Failed::cause) reports it.
    pub promise: &'static str,
    /// The test of the application with the bug.
    pub buggy: Test,
    /// The test of the fixed twin.
    pub fixed: Test,
}

impl Exhibit {
    pub(crate) fn of<A: App>() -> Self {
        Self {
            promise: A::PROMISE,
            buggy: test::<A>(A::NAME, false),
            fixed: test::<A>(&format!("{}-fixed", A::NAME), true),
        }
    }
}

fn test<A: App>(name: &str, is_fixed: bool) -> Test {
    let mut test = Test::named(name).observer("judge", judge::<A>);
    for number in 1..=A::HOSTS {
        test = test.host(&name_of(number), move |cx| async move {
            let host = Host::start(cx, number, A::HOSTS, A::PROMISE)?;
            A::new(is_fixed).run(&host).await;
            Ok(())
        });
    }
    test
}

/// Lets the faults strike, and then checks that the application recovers.
async fn judge<A: App>(cx: Context) -> septa::Result<()> {
    cx.chaos().await;
    cx.shared(|workload: &mut Workload| {
        workload.has_ended = true;
        workload.steps = 0;
    });

    // An application that does nothing breaks no promise, so it must also prove that it works.
    eventually(&cx, "the application works again", has_made_progress).await?;
    eventually(&cx, A::PROMISE, A::settled).await
}

fn has_made_progress(cx: &Context) -> Result<(), String> {
    match cx.shared(|workload: &mut Workload| workload.steps) {
        3.. => Ok(()),
        steps => Err(format!("it made {steps} of 3 steps")),
    }
}

async fn eventually(cx: &Context, promise: &str, check: fn(&Context) -> Result<(), String>) -> septa::Result<()> {
    let deadline = cx.now().saturating_add(RECOVERY);
    while let Err(why) = check(cx) {
        if cx.now() >= deadline {
            return Err(format!("{promise}: {why}").into());
        }
        cx.sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}
