//! Renders the issuer's logo to opaque RGB pixels, which are valid in PDF/A whatever the source format was.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::{Group, Node, Options, Tree};

use super::fonts;

/// The largest printed size, in points: 60 by 16 mm.
const BOX: (f32, f32) = (170.0, 45.0);

/// 432 dots per inch.
const PIXELS_PER_POINT: f32 = 6.0;

/// A small file can declare a huge image, which would be decoded in full.
const SOURCE_PIXELS_MAX: f32 = 16e6;

pub struct Logo {
    /// The printed width and height, in points.
    pub size: (f32, f32),
    pub pixels: (u32, u32),
    pub rgb: Vec<u8>,
}

impl Logo {
    /// `None` if the data URL holds no visible image, or one that is too large.
    pub fn render(url: &str) -> Option<Logo> {
        let mut options = Options { font_family: fonts::FAMILY.to_owned(), ..Options::default() };
        // By default, an SVG image can include local files.
        options.image_href_resolver.resolve_string = Box::new(|_, _| None);
        let svg = match url.strip_prefix("data:image/svg+xml;base64,") {
            Some(digits) => {
                options.fontdb = fonts::database();
                String::from_utf8_lossy(&STANDARD_NO_PAD.decode(digits.trim_end_matches('=')).ok()?).into_owned()
            }
            None => format!(r#"<svg xmlns="http://www.w3.org/2000/svg"><image href="{url}"/></svg>"#),
        };
        let tree =
            Tree::from_str(&svg, &options).ok().filter(|tree| source_pixels(tree.root()) <= SOURCE_PIXELS_MAX)?;

        let (width, height) = (tree.size().width(), tree.size().height());
        let fit = (BOX.0 / width).min(BOX.1 / height);
        let scale = fit * PIXELS_PER_POINT;
        let mut image = Pixmap::new((width * scale).ceil() as u32, (height * scale).ceil() as u32)?;
        resvg::render(&tree, Transform::from_scale(scale, scale), &mut image.as_mut());

        // The colours are premultiplied, so adding the transparency puts them on white.
        let on_white = image.pixels().iter().flat_map(|pixel| {
            [pixel.red(), pixel.green(), pixel.blue()].map(|colour| colour.saturating_add(u8::MAX - pixel.alpha()))
        });
        let (size, pixels) = ((width * fit, height * fit), (image.width(), image.height()));
        image.pixels().iter().any(|pixel| pixel.alpha() > 0).then(|| Logo { size, pixels, rgb: on_white.collect() })
    }
}

fn source_pixels(group: &Group) -> f32 {
    let mut pixels = 0.0;
    for node in group.children() {
        node.subroots(|root| pixels += source_pixels(root));
        match node {
            Node::Group(group) => pixels += source_pixels(group),
            Node::Image(image) => pixels += image.size().width() * image.size().height(),
            Node::Path(_) | Node::Text(_) => {}
        }
    }
    pixels
}

#[cfg(test)]
mod tests {
    use resvg::tiny_skia::Color;

    use super::*;

    fn render(kind: &str, bytes: &[u8]) -> Option<Logo> {
        Logo::render(&format!("data:image/{kind};base64,{}", STANDARD_NO_PAD.encode(bytes)))
    }

    fn red_png() -> Vec<u8> {
        let mut image = Pixmap::new(1, 45).unwrap();
        image.fill(Color::from_rgba8(255, 0, 0, 255));
        image.encode_png().unwrap()
    }

    #[test]
    fn a_logo_keeps_its_shape_and_colour() {
        let svg =
            br#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1 45"><path d="M0 0h1v45H0" fill="red"/></svg>"#;
        for logo in [render("png", &red_png()).unwrap(), render("svg+xml", svg).unwrap()] {
            assert_eq!((logo.size, &logo.rgb[..3]), ((1.0, 45.0), &[255, 0, 0][..]));
        }
        assert!(render("png", b"not an image").is_none());
    }

    #[test]
    fn a_logo_cannot_include_a_local_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("red.png");
        std::fs::write(&path, red_png()).unwrap();
        let svg = format!(r#"<svg xmlns="http://www.w3.org/2000/svg"><image href="{}"/></svg>"#, path.display());
        assert!(render("svg+xml", svg.as_bytes()).is_none());
    }
}
