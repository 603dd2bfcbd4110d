//! The contract of runtimes and the nodes' suite over loopback TCP. The adapters' tests have the other transports.

use std::sync::Arc;

use septa_contract::Ends;
use septa_tokio::TokioRuntime;
use tokio::runtime::Builder;

fn ends(mut builder: Builder) -> Ends {
    let tokio = builder.enable_all().build().unwrap();
    let runtime = {
        let _context = tokio.enter();
        Arc::new(TokioRuntime::current().unwrap())
    };
    Ends::new(runtime.clone(), runtime, move |case| tokio.block_on(case))
}

mod multi_thread {
    septa_contract::contract!(crate::sockets::ends(tokio::runtime::Builder::new_multi_thread()));
}

/// Hosts on the sockets of the feature `mio`, with each other and with nodes on tokio.
#[cfg(unix)]
mod on_mio {
    septa_contract::contract!(nodes crate::sockets::ends(tokio::runtime::Builder::new_current_thread()).on_mio());
}
