//! Lets a released request gain fields. Rust programs build the released struct field by field, so it stays as it was,
//! and a non-exhaustive struct with the suffix `V2` has all fields. Other languages see one message.

use protox::prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};

/// Each message with the highest field number of its release. A message that contains one of them is listed too.
pub const GROWN: [(&str, i32); 10] = [
    ("ReceiveRequest", 7),
    ("CreateCustomerRequest", 16),
    ("ImportCustomersRequest", 6),
    ("UpdateProfileRequest", 8),
    ("TopUpRequest", 4),
    ("SetAutoTopUpRequest", 5),
    ("DocumentsRequest", 4),
    ("SubscriptionRequest", 13),
    ("UsageRow", 13),
    ("PushRowsRequest", 3),
];

/// The number of `message_type` in a file's descriptor, with which the paths of its comments start.
const MESSAGES: i32 = 4;

/// Adds the `V2` messages to a file, and removes the new fields from the released ones.
pub fn split(file: &mut FileDescriptorProto) {
    for (name, last_field) in GROWN {
        let Some(position) = file.message_type.iter().position(|message| message.name() == name) else { continue };
        let mut grown = file.message_type[position].clone();
        file.message_type[position].field.retain(|field| field.number() <= last_field);
        use_grown_forms(&mut grown);

        let locations = &mut file.source_code_info.get_or_insert_default().location;
        let comments = locations.iter().filter(|location| location.path.starts_with(&[MESSAGES, position as i32]));
        for mut location in Vec::from_iter(comments.cloned()) {
            location.path[1] = file.message_type.len() as i32;
            locations.push(location);
        }
        file.message_type.push(grown);
    }
}

/// Adds the suffix to the names of grown messages in a message, including its own.
pub fn use_grown_forms(message: &mut DescriptorProto) {
    let names = message.field.iter_mut().filter_map(|field| field.type_name.as_mut()).chain(&mut message.name);
    for name in names.filter(|name| GROWN.iter().any(|(grown, _)| name.rsplit('.').next() == Some(grown))) {
        name.push_str("V2");
    }
}

/// The source of the conversions between both forms.
pub fn conversions() -> String {
    let source = |(name, _): (&str, i32)| {
        format!(
            "impl From<{name}> for {name}V2 {{
                fn from(request: {name}) -> Self {{ transcode(&request) }}
            }}
            impl {name}V2 {{
                /// The same request in its released form, unless it sets a newer field.
                pub fn released(&self) -> Option<{name}> {{
                    let request: {name} = transcode(self);
                    (request.encoded_len() == self.encoded_len()).then_some(request)
                }}
            }}\n"
        )
    };
    GROWN.map(source).concat()
}
