//! The order in which the addresses of a name are tried.

use alloc::vec::Vec;

/// Orders addresses so that IPv6 and IPv4 alternate, beginning with the family of the first one (RFC 8305, section 4).
///
/// The order within a family stays the same. If one family does not work, every other address still does.
///
/// ```
/// let addrs = ["2001:db8::1", "2001:db8::2", "2001:db8::3", "192.0.2.1"].map(|ip| ip.parse().unwrap());
/// let addrs = septa_core::node::alternate_families(addrs.to_vec(), std::net::IpAddr::is_ipv6);
/// assert!(addrs[1].is_ipv4());
/// ```
pub fn alternate_families<T>(addrs: Vec<T>, is_ipv6: impl Fn(&T) -> bool) -> Vec<T> {
    let count = addrs.len();
    let preferred = addrs.first().is_some_and(&is_ipv6);
    let (first, second): (Vec<T>, Vec<T>) = addrs.into_iter().partition(|addr| is_ipv6(addr) == preferred);
    let mut first = first.into_iter();
    let mut second = second.into_iter();
    let mut ordered = Vec::with_capacity(count);
    while ordered.len() < count {
        ordered.extend(first.next());
        ordered.extend(second.next());
    }
    ordered
}
