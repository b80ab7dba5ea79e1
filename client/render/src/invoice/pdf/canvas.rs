//! A4 pages that are filled from top to bottom with rows of text cells. All lengths are in points.

use pdf_writer::{Content, Name};

use super::font_subset::FontSubset;
use super::logo::Logo;
use super::text::{TextLine, Typesetter};

pub const PAGE: (f32, f32) = (595.28, 841.89);
pub const LEFT: f32 = 48.0;
pub const RIGHT: f32 = PAGE.0 - LEFT;
pub const LOGO_KEY: Name<'_> = Name(b"Logo");
const TOP: f32 = PAGE.1 - 50.0;
const BOTTOM: f32 = 62.0;
const FOOTER: f32 = 38.0;

/// The height of a line of text, and the depth of its baseline.
pub const LEADING: f32 = 12.5;
const BASELINE: f32 = 9.5;

/// The space above and below the text of a table row.
pub const PADDING: f32 = 3.0;

#[derive(Clone, Copy)]
pub struct Style {
    pub size: f32,
    pub is_bold: bool,
    /// From 0 for black to 1 for white.
    pub grey: f32,
}

/// The left and right edges of a cell, and the edge to which its text is aligned.
#[derive(Clone, Copy)]
pub enum Column {
    Left(f32, f32),
    Right(f32, f32),
}

/// Lines of text, each with its horizontal position.
pub struct Cell(Vec<(f32, Style, TextLine)>);

pub struct Canvas {
    pub pages: Vec<Content>,
    pub fonts: Vec<FontSubset>,
    pub logo: Option<Logo>,
    pub typesetter: Typesetter,
    /// The top of the free space on the last page, measured from the bottom edge.
    pub y: f32,
}

/// The height of the tallest cell.
pub fn height(row: &[Cell]) -> f32 {
    line_count(row) as f32 * LEADING
}

fn line_count(row: &[Cell]) -> usize {
    row.iter().map(|cell| cell.0.len()).max().unwrap_or_default()
}

impl Canvas {
    /// One page, with the logo in its top right corner.
    pub fn new(logo: Option<Logo>) -> Canvas {
        let mut page = Content::new();
        if let Some(Logo { size: (width, height), .. }) = logo {
            let placement = [width, 0.0, 0.0, height, RIGHT - width, TOP - height];
            page.save_state().transform(placement).x_object(LOGO_KEY).restore_state();
        }
        Canvas { pages: vec![page], fonts: Vec::new(), logo, typesetter: Typesetter::default(), y: TOP }
    }

    /// The width of a text on one line.
    pub fn measure(&mut self, style: Style, text: &str) -> f32 {
        self.typesetter.wrap(text, style.is_bold, f32::MAX).first().map_or(0.0, |line| line.width() * style.size)
    }

    /// Wraps paragraphs into a column. An empty paragraph takes no space.
    pub fn cell(&mut self, column: Column, paragraphs: &[(Style, impl AsRef<str>)]) -> Cell {
        let (Column::Left(left, right) | Column::Right(left, right)) = column;
        let mut lines = Vec::new();
        for (style, text) in paragraphs {
            for line in self.typesetter.wrap(text.as_ref(), style.is_bold, (right - left) / style.size) {
                let x = if matches!(column, Column::Left(..)) { left } else { right - line.width() * style.size };
                lines.push((x, *style, line));
            }
        }
        Cell(lines)
    }

    /// Starts a new page unless `height` fits on this one, and says whether it did.
    pub fn reserve(&mut self, height: f32) -> bool {
        let is_full = self.y - height < BOTTOM && self.y < TOP;
        if is_full {
            self.pages.push(Content::new());
            self.y = TOP;
        }
        is_full
    }

    /// Draws cells side by side. A row that does not fit continues on the next page.
    pub fn row(&mut self, row: &[Cell]) {
        let next_line = |_| {
            self.reserve(LEADING);
            self.y -= LEADING;
            (self.pages.len() - 1, self.y + LEADING - BASELINE)
        };
        let baselines: Vec<(usize, f32)> = (0..line_count(row)).map(next_line).collect();
        for (line, (page, y)) in row.iter().flat_map(|cell| cell.0.iter().zip(&baselines)) {
            self.draw(*page, *y, line);
        }
    }

    pub fn table_row(&mut self, row: &[Cell]) {
        self.y -= PADDING;
        self.row(row);
        self.y -= PADDING;
    }

    /// Draws a horizontal line from `left` to the right margin.
    pub fn rule(&mut self, left: f32, grey: f32) {
        let page = self.pages.last_mut().expect("a canvas has a page");
        page.set_stroke_gray(grey).set_line_width(0.6).move_to(left, self.y).line_to(RIGHT, self.y).stroke();
    }

    pub fn footer(&mut self, page: usize, row: &[Cell]) {
        for (index, line) in row.iter().flat_map(|cell| cell.0.iter().enumerate()) {
            self.draw(page, FOOTER - index as f32 * LEADING, line);
        }
    }

    fn draw(&mut self, page: usize, y: f32, (x, style, line): &(f32, Style, TextLine)) {
        let page = self.pages[page].set_fill_gray(style.grey).begin_text().next_line(*x, y);
        for run in &line.0 {
            let index = self.fonts.iter().position(|subset| std::ptr::eq(subset.font, run.font)).unwrap_or_else(|| {
                self.fonts.push(FontSubset::new(run.font, self.fonts.len()));
                self.fonts.len() - 1
            });
            self.fonts[index].draw(page, run, style.size);
        }
        page.end_text();
    }
}
