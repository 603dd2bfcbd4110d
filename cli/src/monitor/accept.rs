//! Chooses the format of `/metrics` by the header `Accept` (RFC 9110, section 12.5.1).

/// Whether a client prefers the text format of Prometheus to OpenMetrics.
///
/// A client without a preference gets OpenMetrics.
pub(super) fn prefers_text(accept: &str) -> bool {
    let text = preference(accept, ["*/*", "text/*", "text/plain"]);
    text.0 > 0.0 && text > preference(accept, ["*/*", "application/*", "application/openmetrics-text"])
}

/// Returns the weight of the most specific range that the client names, and that range's index in `ranges`.
fn preference(accept: &str, ranges: [&str; 3]) -> (f32, usize) {
    let named = accept.split(',').filter_map(|item| {
        let mut parts = item.split(';').map(str::trim);
        let range = parts.next()?;
        let index = ranges.iter().position(|known| known.eq_ignore_ascii_case(range))?;
        let weight = parts.find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('=')?.parse().ok());
        Some((weight.unwrap_or(1.0_f32), index))
    });
    named.max_by(|a, b| a.1.cmp(&b.1).then(a.0.total_cmp(&b.0))).unwrap_or_default()
}
