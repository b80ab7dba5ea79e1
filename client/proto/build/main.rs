//! Generates the contract's types and services from the proto files, without a protoc binary, and keeps the descriptor set
//! that reflection, the gate and the HTTP transcoder read.

mod grown_requests;
mod services;

use std::path::PathBuf;

const FILES: [&str; 33] = [
    "options.proto",
    "common.proto",
    "usage.proto",
    "accounts.proto",
    "subscriptions.proto",
    "amendments.proto",
    "reports.proto",
    "bills.proto",
    "costs.proto",
    "records.proto",
    "invoices.proto",
    "numbers.proto",
    "offboarding.proto",
    "summaries.proto",
    "catalogue.proto",
    "documents.proto",
    "changes.proto",
    "profiles.proto",
    "cluster.proto",
    "access.proto",
    "payments.proto",
    "events.proto",
    "receivables.proto",
    "collection.proto",
    "migration.proto",
    "sellers.proto",
    "self_service.proto",
    "authorizations.proto",
    "plans.proto",
    "test_clock.proto",
    "backups.proto",
    "archive.proto",
    "accounting.proto",
];

/// Files whose messages no release has, so they can be non-exhaustive.
const UNRELEASED: [&str; 8] = [
    "archive.proto",
    "authorizations.proto",
    "backups.proto",
    "costs.proto",
    "plans.proto",
    "records.proto",
    "self_service.proto",
    "test_clock.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    FILES.iter().for_each(|file| println!("cargo:rerun-if-changed={file}"));
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_source_info(true).include_imports(true).open_files(FILES)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // The compiler's own encoding keeps our options, which a `FileDescriptorSet` drops.
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    std::fs::write(out.join("grown_requests.rs"), grown_requests::conversions())?;

    let (mut config, mut descriptors) = (prost_build::Config::new(), compiler.file_descriptor_set());
    descriptors.file.iter_mut().for_each(grown_requests::split);
    let unreleased = descriptors.file.iter_mut().filter(|file| UNRELEASED.contains(&file.name()));
    unreleased.flat_map(|file| &mut file.message_type).for_each(grown_requests::use_grown_forms);
    let grown = grown_requests::GROWN.map(|(name, _)| name);
    for name in grown {
        config.type_attribute(format!(".reckoner.v1.{name}V2"), "#[non_exhaustive]");
    }
    // It was released with these traits, which prost derives only for messages without nested lists.
    config.type_attribute(".reckoner.v1.UnpricedUsage", "#[derive(Eq, Hash)]");
    let unreleased = descriptors.file.iter().filter(|file| UNRELEASED.contains(&file.name()));
    // Replies may grow anyway, and the reports of this file are built in other crates.
    let accounting = descriptors.file.iter().filter(|file| file.name() == "accounting.proto");
    let is_input = |name: &str| name.ends_with("Request") || ["AccountMapping", "JournalRate"].contains(&name);
    let inputs = accounting.flat_map(|file| &file.message_type).filter(|message| is_input(message.name()));
    for message in unreleased.flat_map(|file| &file.message_type).chain(inputs) {
        config.type_attribute(format!(".reckoner.v1.{}", message.name()), "#[non_exhaustive]");
    }
    // Batches and blobs pass through as they came: `Bytes` shares the receive buffer instead of copying it.
    config.bytes(["."]).service_generator(services::Services::new("crate::grpc", &grown)).compile_fds(descriptors)?;
    Ok(())
}
