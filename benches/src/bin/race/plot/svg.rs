//! A small SVG writer.

/// The picture has its own background, because a page's theme can differ from the one that the browser reports.
const STYLE: &str = "\
svg{font:12px system-ui,sans-serif;--back:#fff;--text:#1f2328;--dim:#59636e;--grid:#d8dee4;\
--ours:#d9590b;--too:#9a3fd0;--rival:#3d7cc9;--bound:#9aa4af}\
@media(prefers-color-scheme:dark){svg{--back:#0d1117;--text:#e6edf3;--dim:#9ba5b0;--grid:#30363d;\
--ours:#ff8f40;--too:#c98bf2;--rival:#5a9ae6;--bound:#6e7983}}\
text{fill:var(--text)}.dim{fill:var(--dim)}.title{font-weight:600;font-size:13px}\
.end{text-anchor:end}.middle{text-anchor:middle}\
rect,circle{fill:var(--c)}polyline{fill:none;stroke:var(--c)}.thick{stroke-width:2}\
.back{--c:var(--back)}.grid{--c:var(--grid)}.range{--c:var(--text)}\
.ours{--c:var(--ours)}.ours-too{--c:var(--too)}.rival{--c:var(--rival)}.bound{--c:var(--bound)}";

/// The elements of a picture. Coordinates are pixels from the top left corner.
#[derive(Default)]
pub(super) struct Svg(String);

impl Svg {
    pub(super) fn text(&mut self, (x, y): (f64, f64), class: &str, text: &str) {
        self.0 += &format!("<text x=\"{x:.0}\" y=\"{y:.0}\" class=\"{class}\">{}</text>\n", escape(text));
    }

    pub(super) fn rect(&mut self, (x, y): (f64, f64), (width, height): (f64, f64), class: &str) {
        self.0 += &format!(
            "<rect x=\"{x:.0}\" y=\"{y:.0}\" width=\"{width:.1}\" height=\"{height:.0}\" class=\"{class}\"/>\n"
        );
    }

    pub(super) fn dot(&mut self, (x, y): (f64, f64), class: &str) {
        self.0 += &format!("<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"3\" class=\"{class}\"/>\n");
    }

    pub(super) fn line(&mut self, points: &[(f64, f64)], class: &str) {
        let points: Vec<String> = points.iter().map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        self.0 += &format!("<polyline points=\"{}\" class=\"{class}\"/>\n", points.join(" "));
    }

    /// Returns the document. Screen readers announce its `title`.
    pub(super) fn finish(self, (width, height): (f64, f64), title: &str) -> String {
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{width:.0}\" height=\"{height:.0}\" \
             viewBox=\"0 0 {width:.0} {height:.0}\" role=\"img\">\n<title>{}</title>\n<style>{STYLE}</style>\n\
             <rect width=\"100%\" height=\"100%\" rx=\"6\" class=\"back\"/>\n{}</svg>\n",
            escape(title),
            self.0
        )
    }
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

/// Returns the smallest round number that is at least `value`, as the end of an axis with four divisions.
pub(super) fn round_up(value: f64) -> f64 {
    let value = value.max(4.0);
    let power = 10_f64.powf(value.log10().floor());
    [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().map(|step| step * power).find(|end| *end >= value).unwrap_or(10.0 * power)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_text_is_escaped() {
        let mut svg = Svg::default();
        svg.text((0.0, 0.0), "dim", "a<b & c>d");
        let document = svg.finish((1.0, 1.0), "</svg>");
        assert!(document.contains(">a&lt;b &amp; c&gt;d</text>"), "{document}");
        assert!(document.contains("<title>&lt;/svg&gt;</title>"), "{document}");
    }

    #[test]
    fn an_axis_ends_at_or_above_its_largest_value() {
        let values = [-1.0, 0.0, 4.0, 4.1, 100.0, 101.0, 850.0, 2122.0];
        assert_eq!(values.map(round_up), [4.0, 4.0, 4.0, 6.0, 100.0, 200.0, 1000.0, 4000.0]);
    }
}
