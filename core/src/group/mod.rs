//! Groups that are closed to peers without a shared key.
//!
//! A [`Group`] has a name and a [`Key`]. Each end of a connection proves that it has the key, which never crosses the
//! wire. A [`Gate`] does this for any [`Machine`](crate::machine::Machine), and an [`ExchangeGate`] for any
//! [`Exchange`](crate::machine::Exchange). Other protocols send the proof themselves:
//!
//! ```
//! use septa_core::{Role, group::{Group, Key, Refusal}};
//!
//! # let (key, channel_binding) = (Key::from_bytes([1; 32]), [2; 32]);
//! let group = Group::new("build farm", key);
//! let proof = group.prove(&channel_binding, Role::Dialer);
//! assert_eq!(group.verify(&channel_binding, Role::Listener, &proof), Ok(()));
//! // A stranger cannot send a proof back.
//! assert_eq!(group.verify(&channel_binding, Role::Dialer, &proof), Err(Refusal::WrongKey));
//! ```
//!
//! Members trust each other: any of them can pass on the key or the messages. The name is no secret, because a
//! stranger can check guesses against a proof.
//!
//! # Changing the key
//!
//! Two peers accept each other if they have one key in common. Restart the members one by one with
//! [both keys](Group::with_second_key), and then again with only the new one.

mod exchange_gate;
mod gate;
mod key;
mod proof;
#[cfg(test)]
mod tests;

pub use exchange_gate::ExchangeGate;
pub use gate::{Event, Gate, PROOF_TIMEOUT, PROTOCOL_PREFIX};
pub use key::{InvalidKey, Key};
pub use proof::{Group, PROOF_LEN, Refusal};
