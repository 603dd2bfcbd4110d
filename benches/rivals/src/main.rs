//! tokio-rustls, quinn, litep2p, tonic and tarpc as nodes in the races against Septa.
//!
//! The first argument names the variant. See `septa_race_scenarios::node` for the others.

mod certificate;
#[cfg(feature = "calls")]
mod grpc;
#[cfg(feature = "litep2p")]
mod lite;
mod profile;
mod quic;
#[cfg(feature = "calls")]
mod rpc;
mod tls;

use std::process::ExitCode;

use septa_race_scenarios::node;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let variant = arguments.next().unwrap_or_default();
    let arguments: Vec<String> = arguments.collect();
    match variant.as_str() {
        #[cfg(feature = "litep2p")]
        "litep2p" => node::main::<lite::Lite>(&arguments),
        #[cfg(feature = "calls")]
        "tonic" => node::calls_main::<grpc::Tonic>(&arguments),
        #[cfg(feature = "calls")]
        "tarpc" => node::calls_main::<rpc::Tarpc>(&arguments),
        "quinn" => node::main::<quic::Quic<profile::Aes>>(&arguments),
        "quinn-bbr" => node::main::<quic::Quic<profile::Bbr>>(&arguments),
        "quinn-jumbo" => node::main::<quic::Quic<profile::Jumbo>>(&arguments),
        "rustls-chacha" => node::main::<tls::Tls<profile::ChaCha>>(&arguments),
        "rustls-aes" => node::main::<tls::Tls<profile::Aes>>(&arguments),
        "rustls-bbr" => node::main::<tls::Tls<profile::Bbr>>(&arguments),
        "rustls-mutual" => node::main::<tls::Tls<profile::Mutual>>(&arguments),
        _ => {
            println!("error this program was built without a variant '{variant}'");
            ExitCode::FAILURE
        }
    }
}
