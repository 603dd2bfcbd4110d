//! The option `--congestion`.

use clap::Args;
use septa_core::connection::Congestion;

use super::node::CONGESTION_HELP;

/// The option of each networked command that reads no settings.
#[derive(Args, Debug)]
pub(crate) struct CongestionArgs {
    #[arg(long = "congestion", id = "congestion", value_name = "NAME", value_parser = parse, help = CONGESTION_HELP)]
    pub(crate) chosen: Option<Congestion>,
}

pub(crate) fn parse(text: &str) -> Result<Congestion, String> {
    let found = [Congestion::Bbr, Congestion::Cubic].into_iter().find(|known| known.name().eq_ignore_ascii_case(text));
    found.ok_or_else(|| "write bbr or cubic".to_owned())
}
