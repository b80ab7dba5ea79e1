//! Generates the nodes' own small service from `proto/`, without a protoc binary.

// A link to the client's generator: a packaged crate can only include files from its own folder.
mod services;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    let descriptors = protox::compile(["internal.proto"], ["proto"])?;
    let services = services::Services::new("reckoner_sdk::grpc", &[]);
    prost_build::Config::new().bytes(["."]).service_generator(services).compile_fds(descriptors)?;
    Ok(())
}
