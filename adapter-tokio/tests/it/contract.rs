//! The runtime contract on both of tokio's schedulers.
//!
//! The cases over TCP with several threads and on mio are among the quick tests, in the package `septa-tests`.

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
    septa_contract::contract!(quic crate::contract::ends(tokio::runtime::Builder::new_multi_thread()));
    septa_contract::contract!(websocket crate::contract::ends(tokio::runtime::Builder::new_multi_thread()));
    septa_contract::cluster_contract!(crate::contract::ends(tokio::runtime::Builder::new_multi_thread()));
    septa_contract::mesh_contract!(crate::contract::ends(tokio::runtime::Builder::new_multi_thread()));
    septa_contract::udp_contract!(crate::contract::ends(tokio::runtime::Builder::new_multi_thread()));
}

mod current_thread {
    septa_contract::contract!(crate::contract::ends(tokio::runtime::Builder::new_current_thread()));
    septa_contract::cluster_contract!(crate::contract::ends(tokio::runtime::Builder::new_current_thread()));
    septa_contract::mesh_contract!(crate::contract::ends(tokio::runtime::Builder::new_current_thread()));
    septa_contract::udp_contract!(crate::contract::ends(tokio::runtime::Builder::new_current_thread()));
}

/// Hosts on the sockets of the feature `mio`, with each other and with nodes on tokio.
#[cfg(unix)]
mod on_mio {
    fn ends() -> septa_contract::Ends {
        super::ends(tokio::runtime::Builder::new_current_thread()).on_mio()
    }

    septa_contract::contract!(quic crate::contract::on_mio::ends());
    septa_contract::cluster_contract!(nodes crate::contract::on_mio::ends());
    septa_contract::mesh_contract!(nodes crate::contract::on_mio::ends());
}

#[cfg(unix)]
#[test]
fn descriptors_run_out() {
    septa_contract::descriptors_run_out("contract::descriptors_run_out", || ends(Builder::new_multi_thread()));
}
