//! Writes the layout of a body from its shape: items, lines and their tables, without figures. Customers on the same
//! terms have few shapes between them, so a layout that recurs is kept and not written again.

use hashbrown::HashTable;
use reckoner_core::base::packed::Pack as _;
use reckoner_core::base::protobuf::{Fields as _, LongFields as _};
use smallvec::SmallVec;

use super::field_numbers::{self as fields, body};
use super::shape::{self, LineSource, Shape};
use super::tables::{NO_STRING, Section, Tables, ValueId};

/// Room for an item, a line or the beginning of a table's value: six numbers of 32 bits.
const NUMBERS_ROOM: usize = 48;

/// A layout is kept if its shape recurs among about this many others.
const SEEN_MAX: usize = 1_024;

/// All kept layouts are dropped when they take more bytes than this.
const KEPT_BYTES_MAX: usize = 2 << 20;

/// The encoded parts of a body that follow from its shape.
#[derive(Clone, Default)]
pub(super) struct Layout {
    /// The numbers of the payer, the currency and the catalogue among the strings.
    pub names: [u32; 3],
    pub strings: Section,
    pub dimensions: Section,
    pub sources: Section,
    pub items: Vec<u8>,
    pub lines: Vec<u8>,
    /// The id and keys of each pool, after their length.
    pub pools: Vec<u8>,
}

/// The layouts that an encoder has written.
#[derive(Default)]
pub(super) struct Layouts {
    latest: Layout,
    /// Only looked up. Each has the hash and the words of its shape.
    kept: HashTable<(u64, Box<[u32]>, Layout)>,
    kept_bytes: usize,
    /// Hashes of recent shapes. It stays empty in an encoder that writes a single bill.
    seen: Vec<u64>,
}

impl Layouts {
    /// The layout of a shape. Afterwards its values have their numbers in `tables`, whose sections are empty.
    pub fn of(&mut self, shape: &Shape, tables: &mut Tables<'_>) -> &Layout {
        let is_first = self.latest.strings.bytes.is_empty();
        let hash = if is_first { 0 } else { shape.hash() };
        if self.kept_bytes > KEPT_BYTES_MAX {
            (self.kept, self.kept_bytes) = Default::default();
        }
        let vacant = match self.kept.entry(hash, |own| *own.1 == *shape.words(), |own| own.0) {
            hashbrown::hash_table::Entry::Vacant(vacant) => vacant,
            hashbrown::hash_table::Entry::Occupied(known) => {
                let (.., layout) = known.into_mut();
                tables.strings.resume(&layout.strings);
                tables.dimensions.resume(&layout.dimensions);
                return layout;
            }
        };

        self.latest.write(shape, tables);
        let bytes = size_of_val(shape.words()) + self.latest.bytes();
        if !is_first && bytes < KEPT_BYTES_MAX / 64 {
            self.seen.resize(SEEN_MAX, 0);
            if std::mem::replace(&mut self.seen[hash as usize % SEEN_MAX], hash) == hash {
                vacant.insert((hash, shape.words().into(), self.latest.clone()));
                self.kept_bytes += bytes;
            }
        }
        &self.latest
    }
}

impl Layout {
    /// The order of these steps numbers the strings, so it is a part of the canonical bytes.
    #[inline(never)]
    fn write(&mut self, shape: &Shape, tables: &mut Tables<'_>) {
        [&mut self.items, &mut self.lines, &mut self.pools].into_iter().for_each(Vec::clear);
        self.names = shape.names().map(|name| tables.strings.number_of(name));
        shape.items().for_each(|item| tables.item(&item, &mut self.items));
        shape.pools().for_each(|pool| tables.pool(&pool, &mut self.pools));
        shape.lines().for_each(|line| tables.line(&line, &mut self.lines));

        tables.strings.cut(&mut self.strings);
        tables.dimensions.cut(&mut self.dimensions);
        tables.sources.cut(&mut self.sources);
    }

    fn bytes(&self) -> usize {
        let sections = [&self.strings, &self.dimensions, &self.sources].map(Section::size);
        size_of::<Layout>() + sections.iter().sum::<usize>() + self.items.len() + self.lines.len() + self.pools.len()
    }
}

impl Tables<'_> {
    fn item(&mut self, item: &shape::Item, out: &mut Vec<u8>) {
        use fields::item::{ACCOUNT, DIMENSIONS, METER, SCALE, SKU, UNIT};
        let account = self.strings.number_of(item.account);
        let dimensions = self.number_dimensions(item.dimensions);
        let meter = item.meter.map(|id| self.strings.number_of(id));
        let (sku, unit) = (self.strings.number_of(item.sku), self.strings.number_of(item.unit));
        out.bounded::<NUMBERS_ROOM>(|out| {
            out.message(body::ITEMS, |out| {
                out.scalar(ACCOUNT, account);
                out.scalar(DIMENSIONS, dimensions);
                out.optional(METER, meter);
                out.scalar(SKU, sku);
                out.scalar(UNIT, unit);
                out.scalar(SCALE, item.scale);
            });
        });
    }

    pub fn number_dimensions(&mut self, id: ValueId) -> u32 {
        use fields::dimensions::{ATTRIBUTES, OPERATION, REGION, SERVICE, USAGE_TYPE};
        self.dimensions.number_of(id, |value, out| {
            let mut number = |id: &[u8; 4]| self.strings.number_of(ValueId::from_le_bytes(*id));
            let (names, of_attributes) = value.as_chunks().0.split_at(4);

            // The strings of attributes are numbered first.
            let mut attributes = SmallVec::<[u64; 8]>::new();
            of_attributes.iter().for_each(|id| attributes.push(number(id).into()));
            let (service, usage_type) = (number(&names[0]), number(&names[1]));
            let (operation, region) = (number(&names[2]), number(&names[3]));
            out.message(body::DIMENSIONS, |out| {
                out.bounded::<NUMBERS_ROOM>(|out| {
                    out.scalar(SERVICE, service);
                    out.scalar(USAGE_TYPE, usage_type);
                    out.scalar(OPERATION, operation);
                    out.scalar(REGION, region);
                });
                out.packed(ATTRIBUTES, attributes.iter().copied());
            });
        })
    }

    fn pool(&mut self, pool: &shape::Pool<'_>, out: &mut Vec<u8>) {
        let mut keys = SmallVec::<[u64; 8]>::new();
        for [kind, attribute, value] in pool.keys {
            let attribute = if *attribute == NO_STRING { 0 } else { self.strings.number_of(*attribute) };
            keys.extend([kind + attribute, self.strings.number_of(*value)].map(u64::from));
        }
        let mut names = Vec::with_capacity(NUMBERS_ROOM);
        names.scalar(fields::pool::ID, self.strings.number_of(pool.id));
        names.packed(fields::pool::KEYS, keys.into_iter());
        out.bytes(&names);
    }

    fn line(&mut self, line: &shape::Line, out: &mut Vec<u8>) {
        use fields::line::{HAS_QUANTITY, ITEM, POOL, SLICE, SOURCE, STAGE};
        let source = match line.source {
            LineSource::Id(id) => self.number_source(id),
            // Local sources are written after all others.
            LineSource::Local(position) => self.sources.next_number() + position,
        };
        out.bounded::<NUMBERS_ROOM>(|out| {
            out.message(body::LINES, |out| {
                out.scalar(STAGE, line.stage);
                out.optional(ITEM, line.item);
                out.scalar(SOURCE, source);
                out.scalar(HAS_QUANTITY, line.has_quantity);
                out.optional(POOL, line.pool);
                out.optional(SLICE, line.slice);
            });
        });
    }

    pub fn number_source(&mut self, id: ValueId) -> u32 {
        use fields::source::{ID, KIND, TEXT};
        self.sources.number_of(id, |value, out| {
            let word = |at: usize| u32::from_le_bytes(value.as_chunks().0[at]);
            let mut number = |id: ValueId| if id == NO_STRING { 0 } else { self.strings.number_of(id) };
            let (name, text) = (number(word(1)), number(word(2)));
            out.message(body::SOURCES, |out| {
                out.bounded::<NUMBERS_ROOM>(|out| {
                    out.scalar(KIND, word(0));
                    out.scalar(ID, name);
                    out.scalar(TEXT, text);
                });
                out.extend_from_slice(&value[12..]);
            });
        })
    }
}
