//! Selectable timeline items and their layout in rows.

use std::fmt::Write as _;

use septa_core::Instant;

use super::{
    axis::{Axis, Percent},
    escape,
};

/// Maximum number of rows for overlapping bars in one lane. Further bars are omitted, or a host with ten thousand
/// connections would fill the page.
const MAX_ROWS: usize = 64;

/// A selectable bar or marker on the timeline.
pub(super) struct Item {
    pub(super) class: &'static str,
    /// Shared by all items that represent the same object.
    pub(super) key: String,
    pub(super) from: Instant,
    pub(super) to: Instant,
    /// The top edge, in pixels.
    pub(super) top: usize,
    /// The height in pixels; `None` fills the lane.
    pub(super) height: Option<usize>,
    /// The end of a connection's handshake phase.
    pub(super) pending: Option<Instant>,
    /// Shown only if `height` is set.
    pub(super) label: String,
    pub(super) details: String,
}

impl Item {
    /// Writes the item as SVG. The script pans and zooms it using its `data-` attributes.
    pub(super) fn write(&self, out: &mut String, axis: Axis) {
        let (from, to) = (axis.offset(self.from), axis.offset(self.to.max(self.from)));
        let place = axis.place(self.from);
        let width = place.width_to(axis.place(self.to));
        let height = self.height.map_or_else(|| "100%".to_owned(), |height| height.to_string());
        let _ = write!(
            out,
            "<svg class=\"item {}\" data-key=\"{}\" data-from=\"{from}\" data-to=\"{to}\" x=\"{place}\" y=\"{}\" \
             width=\"{width}\" height=\"{height}\" tabindex=\"-1\" role=\"img\"><title>{}</title>",
            self.class,
            self.key,
            self.top,
            escape::html(&self.details)
        );
        if self.class.starts_with("mark") {
            out.push_str("<path d=\"M0 1 L6 7 L0 13 L-6 7 Z\"/></svg>");
            return;
        }
        out.push_str("<rect width=\"100%\" height=\"100%\"/>");
        if let Some(pending) = self.pending {
            let pending = axis.offset(pending).saturating_sub(from);
            let part = Percent::of(pending, (to - from).max(1));
            let until = from + pending;
            let _ = write!(out, "<rect class=\"pending\" data-until=\"{until}\" width=\"{part}\" height=\"100%\"/>");
        }
        if let Some(height) = self.height
            && !self.label.is_empty()
        {
            let base = height.saturating_sub(4);
            let _ = write!(out, "<text x=\"4\" y=\"{base}\">{}</text>", escape::html(&self.label));
        }
        out.push_str("</svg>");
    }
}

/// Rows for bars that overlap in time.
pub(super) struct Rows {
    /// The row of each bar; none if there was no room.
    pub(super) places: Vec<Option<usize>>,
    pub(super) count: usize,
}

impl Rows {
    /// Assigns each bar to the first free row, in order of start time.
    pub(super) fn pack(bars: &[Item]) -> Self {
        let mut order: Vec<usize> = (0..bars.len()).collect();
        order.sort_by_key(|index| bars.get(*index).map(|bar| bar.from));
        let mut places = vec![None; bars.len()];
        let mut free_from: Vec<Instant> = Vec::new();
        for index in order {
            let (Some(bar), Some(place)) = (bars.get(index), places.get_mut(index)) else { continue };
            let row = free_from.iter().position(|free| *free <= bar.from).unwrap_or(free_from.len());
            if row < MAX_ROWS {
                free_from.resize(free_from.len().max(row + 1), bar.to);
                free_from[row] = bar.to.max(bar.from);
                *place = Some(row);
            }
        }
        Self { places, count: free_from.len() }
    }
}
