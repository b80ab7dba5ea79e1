//! Chooses a font for each character: the built-in Noto Sans, or else a font that is installed on this machine.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use fontdb::{Database, FaceInfo, ID, Source, Stretch, Style};
use parking_lot::Mutex;
use rustybuzz::ttf_parser::{self, Permissions};

pub const FAMILY: &str = "Noto Sans";
static REGULAR: &[u8] = include_bytes!("../../../assets/NotoSans-Regular.ttf");
static BOLD: &[u8] = include_bytes!("../../../assets/NotoSans-Bold.ttf");

static BUILT_IN: LazyLock<[Font; 2]> = LazyLock::new(|| {
    [("NotoSans-Regular", REGULAR), ("NotoSans-Bold", BOLD)]
        .map(|(name, data)| Font::parse(name, data, 0).expect("the built-in fonts are valid"))
});

/// Scanned once, when an invoice first needs another font.
static INSTALLED: LazyLock<InstalledFonts> = LazyLock::new(InstalledFonts::scan);

pub struct Font {
    /// The PostScript name.
    pub name: String,
    pub data: &'static [u8],
    /// The position of the face in a font collection.
    pub index: u32,
    pub face: rustybuzz::Face<'static>,
}

struct InstalledFonts {
    database: Arc<Database>,
    /// In order of preference. A face is loaded on first use and then stays in memory.
    faces: Vec<(ID, OnceLock<Option<Font>>)>,
    /// The result of each search, as a position in `faces`.
    searches: Mutex<BTreeMap<char, Option<usize>>>,
}

impl Font {
    pub fn built_in(is_bold: bool) -> &'static Font {
        &BUILT_IN[usize::from(is_bold)]
    }

    /// The preferred installed font that has the character.
    pub fn installed(letter: char) -> Option<&'static Font> {
        let InstalledFonts { database, faces, searches } = &*INSTALLED;
        let has_letter =
            |id: ID| database.with_face_data(id, |data, index| can_embed(data, index, letter)) == Some(true);
        let position =
            *searches.lock().entry(letter).or_insert_with(|| faces.iter().position(|(id, _)| has_letter(*id)));
        let (id, font) = &faces[position?];
        let name = &database.face(*id)?.post_script_name;
        let load = || database.with_face_data(*id, |data, index| Font::parse(name, data.to_vec().leak(), index))?;
        font.get_or_init(load).as_ref()
    }

    fn parse(name: &str, data: &'static [u8], index: u32) -> Option<Font> {
        Some(Font { name: name.to_owned(), data, index, face: rustybuzz::Face::from_slice(data, index)? })
    }

    pub fn has(&self, letter: char) -> bool {
        self.face.glyph_index(letter).is_some_and(|glyph| glyph.0 != 0)
    }

    /// Converts font units to a share of the font size.
    pub fn em(&self, units: impl Into<i32>) -> f32 {
        units.into() as f32 / self.face.units_per_em() as f32
    }

    /// The width of a glyph without kerning, as a share of the font size.
    pub fn width(&self, glyph: u16) -> f32 {
        self.em(self.face.glyph_hor_advance(ttf_parser::GlyphId(glyph)).unwrap_or_default())
    }
}

impl InstalledFonts {
    fn scan() -> InstalledFonts {
        let mut database = Database::new();
        for data in [REGULAR, BOLD] {
            database.load_font_source(Source::Binary(Arc::new(data)));
        }
        database.set_serif_family(FAMILY);
        database.set_sans_serif_family(FAMILY);
        database.load_system_fonts();

        let mut faces: Vec<&FaceInfo> = database.faces().collect();
        faces.sort_by_key(|face| {
            let name = &face.post_script_name;
            let is_special = face.style != Style::Normal || face.stretch != Stretch::Normal || face.monospaced;
            (
                is_special,
                face.weight.0.abs_diff(400),
                !name.starts_with("NotoSans"),
                !name.contains("Sans"),
                face.index,
                name,
            )
        });
        let faces = faces.into_iter().map(|face| (face.id, OnceLock::new())).collect();
        InstalledFonts { database: Arc::new(database), faces, searches: Mutex::default() }
    }
}

/// The built-in and the installed fonts, for text in a logo.
pub fn database() -> Arc<Database> {
    INSTALLED.database.clone()
}

/// Whether a font has an outline for the character, in a format and under a licence that allow embedding.
fn can_embed(data: &[u8], index: u32, letter: char) -> bool {
    let Ok(face) = ttf_parser::Face::parse(data, index) else { return false };
    (face.tables().glyf.is_some() || face.tables().cff.is_some())
        && face.permissions() != Some(Permissions::Restricted)
        && face.glyph_index(letter).is_some_and(|glyph| glyph.0 != 0 && face.glyph_bounding_box(glyph).is_some())
}
