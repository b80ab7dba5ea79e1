//! Generates the contract's types and services from the proto files, without a protoc binary, and keeps the descriptor set
//! that reflection, the gate and the HTTP transcoder read.

mod services;

use std::path::PathBuf;

const FILES: [&str; 36] = [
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
    "commitments.proto",
    "reservations.proto",
    "analysis.proto",
];

/// The requests whose calls clients of release 0.3.0 also make under a path with the suffix `V2`.
const WITH_SECOND_PATH: [&str; 9] = [
    "CreateCustomerRequest",
    "DocumentsRequest",
    "ImportCustomersRequest",
    "PushRowsRequest",
    "ReceiveRequest",
    "SetAutoTopUpRequest",
    "SubscriptionRequest",
    "TopUpRequest",
    "UpdateProfileRequest",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    FILES.iter().for_each(|file| println!("cargo:rerun-if-changed={file}"));
    let mut compiler = protox::Compiler::new(["."])?;
    compiler.include_source_info(true).include_imports(true).open_files(FILES)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // The compiler's own encoding keeps our options, which a `FileDescriptorSet` drops.
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;

    let services = services::Services::new("crate::grpc", &WITH_SECOND_PATH);
    // Batches and blobs pass through as they came: `Bytes` shares the receive buffer instead of copying it.
    prost_build::Config::new().bytes(["."]).service_generator(services).compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}
