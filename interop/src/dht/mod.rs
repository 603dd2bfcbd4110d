//! Nodes of a private DHT that are controlled line by line. `README.md` lists their commands.

pub mod rust;
pub mod septa;
