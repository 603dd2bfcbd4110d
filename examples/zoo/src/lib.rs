//! Small applications with classic bugs, each with a fixed twin. The simulator must tell them apart.

mod apps;
mod exhibit;
mod files;
mod host;

pub use apps::exhibits;
pub use exhibit::Exhibit;
