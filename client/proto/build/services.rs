//! Writes a module for each service of a proto: a constant for each call, a trait for servers, and the function that
//! makes a `Service` of one. `client/proto/src/grpc/` has what the text refers to. The node's build uses this file too.
//!
//! The traits do without `async_trait`: under its lifetime bounds the compiler proves anew for each call that all of a
//! node is `Send`, which took half of its time for checking the node.

use std::fmt::Write as _;

use heck::{ToShoutySnakeCase as _, ToSnakeCase as _};
use prost_build::{Method, Service, ServiceGenerator};

const UNIMPLEMENTED: &str = r#"tonic::Status::unimplemented("this server does not have the call")"#;

/// The generator. The messages are in the module above the one that it adds, `rpc`.
pub struct Services {
    /// The path of `reckoner_sdk::grpc` in the crate that is built.
    grpc: &'static str,
    /// The requests whose calls are also served under their path with the suffix `V2`.
    with_second_path: Vec<&'static str>,
    modules: String,
}

impl Services {
    pub fn new(grpc: &'static str, with_second_path: &[&'static str]) -> Box<Services> {
        Box::new(Services { grpc, with_second_path: with_second_path.to_vec(), modules: String::new() })
    }
}

impl ServiceGenerator for Services {
    fn generate(&mut self, service: Service, _: &mut String) {
        let (grpc, name) = (self.grpc, &service.name);
        let full_name = format!("{}.{}", service.package, service.proto_name);
        let [mut constants, mut signatures, mut table] = <[String; 3]>::default();
        for method in &service.methods {
            constants += &constant(&full_name, method);
            signatures += &signature(method);
            let path = format!("/{full_name}/{}", method.proto_name);
            table += &table_row(method, &path);
            if self.with_second_path.contains(&method.input_type.as_str()) {
                table += &table_row(method, &format!("{path}V2"));
            }
        }

        let mut comment = String::new();
        service.comments.append_with_indent(0, &mut comment);
        let _ = writeln!(
            self.modules,
            "{comment}pub mod {} {{
                use {grpc}::{{call::Call, service::*}};
                {constants}
                /// A server of this service. A call that it leaves out answers UNIMPLEMENTED.
                pub trait {name}: Send + Sync + 'static {{ {signatures} }}
                /// The service in which `server` answers.
                pub fn service<T: {name}>(server: T) -> Service {{
                    Service::new::<T>({full_name:?}, server, vec![{table}])
                }}
            }}",
            name.to_snake_case()
        );
    }

    fn finalize_package(&mut self, _: &str, text: &mut String) {
        let _ = writeln!(text, "/// The services.\npub mod rpc {{\n{}}}", std::mem::take(&mut self.modules));
    }
}

/// The types of a call's two sides, where `stream` is the type of streams.
fn sides(method: &Method, stream: &str) -> [String; 2] {
    [(&method.input_type, method.client_streaming), (&method.output_type, method.server_streaming)].map(
        |(message, is_stream)| match is_stream {
            true => format!("{stream}<super::super::{message}>"),
            false => format!("super::super::{message}"),
        },
    )
}

fn constant(service: &str, method: &Method) -> String {
    let ([request, reply], name) = (sides(method, "tonic::Streaming"), &method.proto_name);
    let mut text = String::new();
    method.comments.append_with_indent(0, &mut text);
    let constant = name.to_shouty_snake_case();
    text + &format!("pub const {constant}: Call<{request}, {reply}> = Call::at(\"/{service}/{name}\");\n")
}

fn signature(method: &Method) -> String {
    let [request, reply] = sides(method, "tonic::codegen::BoxStream");
    format!(
        "fn {}(&self, _: tonic::Request<{request}>)
            -> impl Future<Output = Result<tonic::Response<{reply}>, tonic::Status>> + Send {{
            std::future::ready(Err({UNIMPLEMENTED}))
        }}\n",
        method.name
    )
}

fn table_row(method: &Method, path: &str) -> String {
    let (kind, decode) =
        if method.client_streaming { ("RequestStream", "request_stream") } else { ("OneRequest", "one_request") };
    let encode = if method.server_streaming { "reply_stream" } else { "one_reply" };
    format!(
        "({path:?}, Method::{kind}(|server, request| {{
            Box::pin(async move {{ Ok({encode}(server.{}({decode}(request)?).await?)) }})
        }})),\n",
        method.name
    )
}
