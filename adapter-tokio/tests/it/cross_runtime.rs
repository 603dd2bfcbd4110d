//! The runtime contract between each pair of runtimes, over loopback TCP.

use std::sync::Arc;

use septa_async_std::AsyncStdRuntime;
use septa_contract::Ends;
use septa_driver::Runtime;
use septa_smol::SmolRuntime;
use septa_tokio::TokioRuntime;

fn smol() -> Arc<dyn Runtime> {
    Arc::new(SmolRuntime::new().unwrap())
}

fn async_std() -> Arc<dyn Runtime> {
    Arc::new(AsyncStdRuntime::new().unwrap())
}

/// Starts tokio, and lets `ends` choose the runtimes of the dialer and the listener.
fn with_tokio(ends: impl FnOnce(Arc<dyn Runtime>) -> [Arc<dyn Runtime>; 2]) -> Ends {
    let tokio = tokio::runtime::Runtime::new().unwrap();
    let runtime = {
        let _context = tokio.enter();
        Arc::new(TokioRuntime::current().unwrap())
    };
    let [dialer, listener] = ends(runtime);
    Ends::new(dialer, listener, move |case| tokio.block_on(case))
}

/// Defines a module that runs the contract on these ends.
macro_rules! pair {
    ($name:ident, $ends:expr) => {
        mod $name {
            septa_contract::contract!({
                use crate::cross_runtime::*;
                with_tokio($ends)
            });
        }
    };
}

pair!(tokio_dials_smol, |tokio| [tokio, smol()]);
pair!(smol_dials_tokio, |tokio| [smol(), tokio]);
pair!(tokio_dials_async_std, |tokio| [tokio, async_std()]);
pair!(async_std_dials_tokio, |tokio| [async_std(), tokio]);
pair!(smol_dials_async_std, |_| [smol(), async_std()]);
pair!(async_std_dials_smol, |_| [async_std(), smol()]);
