//! The situations that the built-in scenarios must reach to test what they claim.
//!
//! The texts are keys in the output of `septa sim --json`, so they must not change.

pub(super) const SILENT: &str = "a connection was given up because its peer was silent";
pub(super) const SUPPLANTED: &str = "one of two connections was supplanted";
pub(super) const UNREAD: &str = "more bytes than a window holds waited for slow readers";
pub(super) const LIMIT: &str = "there was no room for another connection";
pub(super) const SAME: &str = "a peer came back as itself";
pub(super) const OTHER: &str = "a peer came back as another";
pub(super) const UNBANNED: &str = "a ban has ended by itself";
pub(super) const REJECTED: &str = "one application rejected another";
pub(super) const BANNED: &str = "a peer was banned for handshakes that failed";
pub(super) const EPOCH: &str = "messages came behind those of a lost connection";
pub(super) const PRESSURE: &str = "a sender waited for room";
pub(super) const CROWD: &str = "a peer had no room for another connection to the same node";
pub(super) const FORWARDED: &str = "a message came through another node than its author";
pub(super) const REPAIRED: &str = "a missed message was requested with IWANT";
pub(super) const REJOINED: &str = "a node left a topic and joined it again";
pub(super) const SYBIL_FED: &str = "a sybil dropped a message";
pub(super) const REGRAFTED: &str = "a peer was grafted again after its backoff";
pub(super) const FORGER_PENALISED: &str = "a forgery came before the real message and was penalised";
pub(super) const MEMBER_LOST: &str = "a member of a cluster was lost";
pub(super) const WRITE_REFUSED: &str = "an instance with a wrong clock refused a write";
pub(super) const CACHE_HIT: &str = "a value was read from the cache";
pub(super) const KEY_DELETED: &str = "a key of the state was deleted";
pub(super) const WRITTEN_IN_HAND_OFF: &str = "a value was written while a member joined or left";
pub(super) const SLOW_VALUE: &str = "a value was in transit for longer than the loss timeout";
pub(super) const CATALOGUE_RESTORED: &str = "a follower restored its catalogue after a crash";
pub(super) const PIECE_PASSED_ON: &str = "a node served a piece that it had fetched";
pub(super) const PUNCHED: &str = "a direct connection replaced a circuit";
pub(super) const STAYED_RELAYED: &str = "hole punching failed";
pub(super) const ROUTER_RESTARTED: &str = "a router lost its mappings";
pub(super) const RESERVED_AGAIN: &str = "a lost reservation was granted again";
pub(super) const RESENT: &str = "a message was sent again after a break";
pub(super) const IN_DOUBT: &str = "a message in doubt was handed back";
pub(super) const DRAINED: &str = "a channel delivered its whole backlog after it was closed";
pub(super) const CUT_OFF: &str = "the deadline of a shutdown cut off a backlog";
pub(super) const WORK_DRAINED: &str = "a request was answered during a shutdown";
pub(super) const WORK_CUT_OFF: &str = "the deadline of a shutdown cut off a request";
pub(super) const NOT_HANDLED: &str = "a call failed as not handled";
pub(super) const DAY_ENDED: &str = "an ageing network came to rest after a day";
pub(super) const VISITED: &str = "a visitor left without its reply";
pub(super) const NEW_KEY: &str = "a node with a new key met an ageing network";
