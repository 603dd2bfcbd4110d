//! Compiles and runs the programs of the manual as doctests, with the dependencies that a reader has.

// The front door.

// Nodes.

// Messages and fuzzing.

// Simulating.

// Embedding.

// Topics, content and clusters.

// The reference.
