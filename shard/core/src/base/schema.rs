//! JSON Schema of types that are written as text. Only the test that writes `client/schemas` needs schemas, so they are
//! behind the feature `schema`: compiling them takes a tenth of this crate's time.

/// Gives a type the schema of its text.
macro_rules! written_as {
    ($name:ident, $kind:expr, $schema:tt) => {
        #[cfg(feature = "schema")]
        impl schemars::JsonSchema for $name {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> std::borrow::Cow<'static, str> {
                $kind.into()
            }

            fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
                schemars::json_schema!($schema)
            }
        }
    };
}

pub(crate) use written_as;
