//! Generates the contract's types and services from `proto/`, without a protoc binary, and keeps the descriptor set
//! that reflection, the gate and the HTTP transcoder read.

use std::path::PathBuf;

use heck::{ToShoutySnakeCase as _, ToSnakeCase as _};

const FILES: [&str; 13] = [
    "options.proto",
    "common.proto",
    "usage.proto",
    "accounts.proto",
    "subscriptions.proto",
    "reports.proto",
    "bills.proto",
    "catalogue.proto",
    "documents.proto",
    "cluster.proto",
    "access.proto",
    "payments.proto",
    "events.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let mut compiler = protox::Compiler::new(["proto"])?;
    compiler.include_source_info(true).include_imports(true).open_files(FILES)?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    // The compiler's own encoding keeps our options, which a `FileDescriptorSet` drops.
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    std::fs::write(out.join("calls.rs"), calls(&compiler))?;
    // Batches and blobs pass through as they came: `Bytes` shares the receive buffer instead of copying it.
    // Calls that a server leaves out answer UNIMPLEMENTED, so a new call changes no fake.
    tonic_prost_build::configure()
        .bytes(".")
        .generate_default_stubs(true)
        .compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}

/// A module for each service, with a constant for each call without a stream: see `src/unary.rs`.
fn calls(compiler: &protox::Compiler) -> String {
    let mut text = String::new();
    for service in compiler.descriptor_pool().services() {
        text += &format!("pub mod {} {{\n", service.name().to_snake_case());
        for call in service.methods().filter(|call| !call.is_client_streaming() && !call.is_server_streaming()) {
            let [request, reply] = [call.input(), call.output()].map(|own| format!("crate::proto::{}", own.name()));
            let (name, path) =
                (call.name().to_shouty_snake_case(), format!("/{}/{}", service.full_name(), call.name()));
            text += &format!("pub const {name}: super::Call<{request}, {reply}> = super::Call::at({path:?});\n");
        }
        text += "}\n";
    }
    text
}
