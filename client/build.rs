//! Generates the contract's types and services from `proto/`, without a protoc binary, and keeps the descriptor set
//! that gRPC reflection serves.

use std::path::PathBuf;

use prost::Message as _;

const FILES: [&str; 7] = [
    "common.proto",
    "usage.proto",
    "accounts.proto",
    "bills.proto",
    "catalogue.proto",
    "documents.proto",
    "cluster.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(FILES, ["proto"])?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), descriptors.encode_to_vec())?;
    // Batches and blobs pass through as they came: `Bytes` shares the receive buffer instead of copying it.
    // Calls that a server leaves out answer UNIMPLEMENTED, so a new call changes no fake.
    tonic_prost_build::configure().bytes(".").generate_default_stubs(true).compile_fds(descriptors)?;
    Ok(())
}
