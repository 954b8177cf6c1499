//! Draws samples as SVG. No I/O.
//!
//! The colours here are only names. The style sheet replaces each with one for a light or a dark page.

use crate::samples::{Event, Sample, Samples};
use maud::Html;
use plotters::prelude::*;
use std::error::Error;
use zk_commands::top::number;
use zk_protocol::ids::WallMs;

const SIZE: (u32, u32) = (560, 170);
const SECONDS_MIN: f64 = 60.0;
const LINES: [RGBColor; 2] = [RGBColor(0, 0, 1), RGBColor(0, 0, 2)];
const GRID: RGBColor = RGBColor(0, 0, 3);
const ELECTION: RGBColor = RGBColor(0, 0, 4);
const RESTART: RGBColor = RGBColor(0, 0, 5);

/// What a line shows of a sample.
pub(crate) type Line = fn(&Sample) -> Option<f64>;

/// A plot of up to two `lines`, with a mark for each event. `None` while there is nothing to draw.
pub(crate) fn plot(samples: &Samples, lines: &[Line]) -> Option<Html> {
    let values = lines.iter().flat_map(|line| samples.all.iter().filter_map(line));
    let highest = values.reduce(f64::max)?;
    let mut svg = String::new();
    draw(&mut svg, samples, lines, highest).ok()?;
    // It has no text but numbers.
    Some(Html::from_already_escaped(svg))
}

fn draw(
    svg: &mut String,
    samples: &Samples,
    lines: &[Line],
    highest: f64,
) -> Result<(), Box<dyn Error>> {
    let (first, last) = samples.all.front().zip(samples.all.back()).ok_or("no samples")?;
    let x = |time: WallMs| (time.0 - last.time.0) as f64 / 1000.0;
    let (left, top) = (x(first.time).min(-SECONDS_MIN), highest.max(1.0) * 1.15);

    let area = SVGBackend::with_string(svg, SIZE).into_drawing_area();
    let mut chart = ChartBuilder::on(&area)
        .margin(8)
        .margin_right(20)
        .x_label_area_size(20)
        .y_label_area_size(48)
        .build_cartesian_2d(left..0.0, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .x_labels(6)
        .y_labels(4)
        .bold_line_style(GRID)
        .axis_style(TRANSPARENT)
        .label_style(("sans-serif", 14))
        .x_label_formatter(&|seconds| age(-seconds))
        .y_label_formatter(&|value| number(*value))
        .draw()?;

    for (time, event) in &samples.events {
        let colour = if *event == Event::Election { ELECTION } else { RESTART };
        chart.draw_series(LineSeries::new([(x(*time), 0.0), (x(*time), top)], colour))?;
    }
    for (line, colour) in lines.iter().zip(LINES) {
        let points =
            Vec::from_iter(samples.all.iter().map(|sample| Some((x(sample.time), line(sample)?))));
        // A line has a hole where nothing was measured, and a lone value is a dot.
        for run in points.split(Option::is_none) {
            let series = LineSeries::new(run.iter().flatten().copied(), colour.stroke_width(2));
            chart.draw_series(series.point_size(u32::from(run.len() == 1)))?;
        }
    }
    Ok(area.present()?)
}

fn age(seconds: f64) -> String {
    match seconds.round() as i64 {
        0 => "now".to_owned(),
        seconds @ ..60 => format!("−{seconds} s"),
        seconds => format!("−{}:{:02}", seconds / 60, seconds % 60),
    }
}
