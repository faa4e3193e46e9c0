//! Draws a phase as SVG: the faults of each node, the calls per second, and their latency.

use std::collections::BTreeSet;

use conclave_checker::history::Micros;

use super::escape;
use crate::fault_run::plan::Nemesis;
use crate::fault_run::statistics::{CallCounts, Statistics};

const WIDTH: f64 = 1_000.0;
/// The room for the labels of the axes.
const LEFT: f64 = 70.0;
const RIGHT: f64 = WIDTH - 15.0;
const LANE: f64 = 16.0;
const PANEL: f64 = 100.0;
const BARS: u64 = 300;
/// The latency axis spans these powers of ten, in milliseconds.
const DECADES: [f64; 2] = [-0.3, 3.3];
/// One colour for each [`Nemesis`].
const FAULT_COLOURS: [&str; 14] = [
    "#117733", "#999933", "#332288", "#6699cc", "#88ccee", "#44aa99", "#aa4499", "#ddcc77",
    "#661100", "#cc6677", "#888888", "#ee7733", "#000000", "#cc3311",
];
const CALL_COLOURS: [(&str, &str); 3] =
    [("answered", "#4c9f70"), ("unavailable", "#c4c4c4"), ("unknown", "#d1495b")];
const LATENCY_COLOURS: [(&str, &str, usize); 2] = [("p50", "#1f5fa8", 50), ("p99", "#e08e0b", 99)];

struct Drawing<'a> {
    statistics: &'a Statistics<'a>,
    svg: String,
    /// Where the next element starts.
    y: f64,
}

pub(super) fn svg(name: &str, statistics: &Statistics<'_>) -> String {
    let mut drawing = Drawing { statistics, svg: String::new(), y: 0.0 };
    let step = (statistics.ended - statistics.begun) / BARS + 1;
    let bar_of = |at: Micros| (at - statistics.begun) / step;
    let groups = statistics.calls.chunk_by(|a, b| bar_of(a.returned) == bar_of(b.returned));
    let bars: Vec<_> = groups
        .map(|calls| {
            (
                statistics.begun + bar_of(calls[0].returned) * step,
                CallCounts::of(calls.iter().copied()),
            )
        })
        .collect();
    drawing.faults();
    drawing.calls(&bars, step);
    drawing.latencies(&bars);
    drawing.time_axis();
    let (height, name) = (drawing.y, escape(name));
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" viewBox=\"0 0 {WIDTH} {height}\" role=\"img\" \
         aria-label=\"Timeline of {name}\" font-family=\"sans-serif\" font-size=\"12\"><rect width=\"100%\" height=\"100%\" fill=\"#fff\"/>\n{}</svg>",
        drawing.svg
    )
}

impl Drawing<'_> {
    fn x(&self, at: Micros) -> f64 {
        let Statistics { begun, ended, .. } = *self.statistics;
        LEFT + (RIGHT - LEFT) * (at.clamp(begun, ended) - begun) as f64
            / (ended - begun).max(1) as f64
    }

    fn text(&mut self, x: f64, y: f64, anchor: &str, text: &str) {
        self.svg +=
            &format!("<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\">{text}</text>\n");
    }

    fn rect(&mut self, [x, y, width, height]: [f64; 4], colour: &str, title: &str) {
        let title = if title.is_empty() {
            String::new()
        } else {
            format!("<title>{}</title>", escape(title))
        };
        self.svg += &format!(
            "<rect x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\" fill=\"{colour}\">{title}</rect>\n"
        );
    }

    fn heading(&mut self, title: &str, legend: &[(&str, &str)]) {
        self.y += 24.0;
        self.text(LEFT, self.y, "start", title);
        let mut x = LEFT + 7.0 * title.len() as f64 + 10.0;
        for (name, colour) in legend {
            self.rect([x, self.y - 9.0, 9.0, 9.0], colour, "");
            self.text(x + 12.0, self.y, "start", name);
            x += 24.0 + 6.6 * name.len() as f64;
        }
        self.y += 8.0;
    }

    fn grid_line(&mut self, y: f64, label: &str) {
        self.rect([LEFT, y, RIGHT - LEFT, 0.5], "#ccc", "");
        self.text(LEFT - 6.0, y + 4.0, "end", label);
    }

    /// Faults that overlap share the height of their node's lane.
    fn faults(&mut self) {
        let faults = &self.statistics.faults;
        let kinds: BTreeSet<Nemesis> = faults.iter().map(|fault| fault.nemesis).collect();
        let names: Vec<_> =
            kinds.iter().map(|kind| (kind.to_string(), FAULT_COLOURS[*kind as usize])).collect();
        self.heading(
            "Faults",
            &names.iter().map(|(name, colour)| (name.as_str(), *colour)).collect::<Vec<_>>(),
        );
        let called = self.statistics.calls.iter().map(|call| call.node).filter(|node| *node > 0);
        for node in called
            .chain(faults.iter().flat_map(|fault| fault.nodes.clone()))
            .collect::<BTreeSet<_>>()
        {
            self.grid_line(self.y + LANE / 2.0, &format!("node {node}"));
            let own: Vec<_> = faults.iter().filter(|fault| fault.nodes.contains(&node)).collect();
            for fault in &own {
                let overlapping = own
                    .iter()
                    .filter(|other| other.begun <= fault.ended && fault.begun <= other.ended);
                let (count, above) = overlapping.fold((0.0, 0.0), |(count, above), other| {
                    (count + 1.0, above + f64::from(other.begun < fault.begun))
                });
                let (x, height) = (self.x(fault.begun), (LANE - 2.0) / f64::max(count, 1.0));
                let place =
                    [x, self.y + 1.0 + above * height, (self.x(fault.ended) - x).max(1.0), height];
                self.rect(
                    place,
                    FAULT_COLOURS[fault.nemesis as usize],
                    &format!("{} {}", fault.nemesis, fault.detail),
                );
            }
            self.y += LANE;
        }
    }

    fn calls(&mut self, bars: &[(Micros, CallCounts)], step: Micros) {
        self.heading("Calls per second", &CALL_COLOURS);
        let rates = |counts: &CallCounts| {
            [counts.answered(), counts.unavailable, counts.unknown]
                .map(|count| count as f64 * 1e6 / step as f64)
        };
        let highest = bars.iter().map(|(_, counts)| rates(counts).iter().sum()).fold(1.0, f64::max);
        let top = (highest / 200.0).ceil() * 200.0;
        self.y += PANEL;
        for part in [0.0, 0.5, 1.0] {
            self.grid_line(self.y - part * PANEL, &format!("{}", part * top));
        }
        for (at, counts) in bars {
            let mut y = self.y;
            for (rate, (_, colour)) in
                rates(counts).into_iter().zip(CALL_COLOURS).filter(|(rate, _)| *rate > 0.0)
            {
                y -= rate / top * PANEL;
                self.rect(
                    [self.x(*at), y, (RIGHT - LEFT) / BARS as f64, rate / top * PANEL],
                    colour,
                    "",
                );
            }
        }
    }

    fn latencies(&mut self, bars: &[(Micros, CallCounts)]) {
        self.heading(
            "Latency of answers",
            &LATENCY_COLOURS.map(|(name, colour, _)| (name, colour)),
        );
        self.y += PANEL;
        let ([low, high], bottom) = (DECADES, self.y);
        let y = |ms: f64| bottom - PANEL * (ms.log10().clamp(low, high) - low) / (high - low);
        for ms in [1.0, 10.0, 100.0, 1_000.0] {
            self.grid_line(y(ms), &format!("{ms} ms"));
        }
        for (at, counts) in bars {
            for (_, colour, percentile) in LATENCY_COLOURS {
                if let Some(ms) = counts.latency_ms(percentile) {
                    self.rect([self.x(*at), y(ms) - 1.2, 2.4, 2.4], colour, "");
                }
            }
        }
    }

    fn time_axis(&mut self) {
        let Statistics { begun, ended, .. } = *self.statistics;
        let seconds = (ended - begun) / 1_000_000;
        let every = [1, 2, 5, 10, 20, 60]
            .into_iter()
            .find(|every| seconds / every <= 12)
            .unwrap_or(seconds / 10);
        for second in (0..=seconds).step_by(every as usize) {
            self.text(
                self.x(begun + second * 1_000_000),
                self.y + 16.0,
                "middle",
                &format!("{second} s"),
            );
        }
        self.y += 26.0;
    }
}
