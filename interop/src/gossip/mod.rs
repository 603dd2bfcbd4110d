//! Gossipsub nodes that are controlled line by line. `README.md` lists their options and commands.

pub mod rust;
pub mod septa;
mod text;
