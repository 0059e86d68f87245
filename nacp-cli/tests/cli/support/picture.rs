//! Renders a terminal screen as an SVG with light and dark themes.

use std::fmt::Write;

use vt100::{Cell, Color, Parser, Screen};

/// Of one cell, in pixels.
const WIDTH: u16 = 8;
const HEIGHT: u16 = 18;
const MARGIN: u16 = 12;

/// The colours of light terminals, and of dark ones.
const STYLE: &str = "
  rect { fill: #ffffff; stroke: #d1d9e0 }
  text { fill: #1f2328; white-space: pre; font: 13px ui-monospace, 'DejaVu Sans Mono', Menlo, Consolas, monospace }
  .red { fill: #cf222e } .green { fill: #1a7f37 } .yellow { fill: #9a6700 }
  .bold { font-weight: bold } .dim { opacity: 0.65 } .underline { text-decoration: underline }
  @media (prefers-color-scheme: dark) {
    rect { fill: #0d1117; stroke: #3d444d }
    text { fill: #e6edf3 }
    .red { fill: #ff7b72 } .green { fill: #3fb950 } .yellow { fill: #d29922 }
  }
";

/// What a terminal of that size shows after these bytes, without the empty rows at its end.
pub(crate) fn draw((rows, cols): (u16, u16), bytes: &[u8]) -> String {
    let mut parser = Parser::new(rows.try_into().unwrap(), cols.try_into().unwrap(), 0);
    parser.process(bytes);
    let screen = parser.screen();
    let used = screen.contents().trim_end().lines().count();
    let used = u16::try_from(used).unwrap();
    let (width, height) = (cols * WIDTH + 2 * MARGIN, used * HEIGHT + 2 * MARGIN);
    let mut picture = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\">\n\
         <style>{STYLE}</style>\n<rect x=\"0.5\" y=\"0.5\" width=\"{}\" height=\"{}\" rx=\"6\"/>\n",
        width - 1,
        height - 1
    );
    for row in 0..used {
        draw_row(screen, row, &mut picture);
    }
    picture + "</svg>\n"
}

/// A text for each run of cells that look alike.
fn draw_row(screen: &Screen, row: u16, picture: &mut String) {
    let (_, cols) = screen.size();
    let mut runs: Vec<(u16, String, String)> = Vec::new();
    for (col, cell) in (0..cols.get()).filter_map(|col| Some((col, screen.cell(row, col)?))) {
        let text = if cell.has_contents() {
            cell.contents()
        } else {
            " "
        };
        let class = class(cell);
        match runs.last_mut().filter(|(_, last, _)| *last == class) {
            Some((_, _, run)) => run.push_str(text),
            None => runs.push((col, class, text.to_owned())),
        }
    }
    for (col, class, text) in &runs {
        let text = text.trim_end();
        if text.is_empty() {
            continue;
        }
        let (x, y) = (MARGIN + col * WIDTH, MARGIN + row * HEIGHT + 13);
        let length = text.chars().count() * usize::from(WIDTH);
        let text = text.replace('&', "&amp;").replace('<', "&lt;");
        writeln!(
            picture,
            "<text x=\"{x}\" y=\"{y}\" textLength=\"{length}\" class=\"{class}\">{text}</text>"
        )
        .unwrap();
    }
}

fn class(cell: &Cell) -> String {
    let color = match cell.fgcolor() {
        Color::Default => "",
        Color::Idx(1) => "red",
        Color::Idx(2) => "green",
        Color::Idx(3) => "yellow",
        other @ (Color::Idx(_) | Color::Rgb(..)) => panic!("no colour of ours: {other:?}"),
    };
    let marks = [
        (cell.bold(), "bold"),
        (cell.dim(), "dim"),
        (cell.underline(), "underline"),
    ];
    let marks = marks
        .iter()
        .filter(|(is_so, _)| *is_so)
        .map(|(_, mark)| *mark);
    let words: Vec<_> = Some(color)
        .into_iter()
        .filter(|color| !color.is_empty())
        .chain(marks)
        .collect();
    words.join(" ")
}
