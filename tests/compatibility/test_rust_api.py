"""The checks of the Rust API, on tiny crates that the real rustc and rustdoc read."""

import contextlib
import io
import json
import lzma
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

import closed_types
import interfaces
import rust_api
import rust_programs

SHARD = """
pub mod base { pub mod refusal {
    pub enum Reason { Unknown, /*Reason*/ }
    pub struct Refusal { pub reason: Reason, /*Refusal*/ }
} }
pub struct Key { name: String, /*Key*/ }
impl Key { pub fn new(_: Attribute) -> Self { todo!() } }
pub struct Attribute { pub name: String, /*Attribute*/ }
pub struct Record { pub key: Key, /*Record*/ }
pub enum Verdict { Accepted, Refused(base::refusal::Refusal), /*Verdict*/ }
pub struct PlanDocument { pub fee: Fee, /*PlanDocument*/ }
pub struct Fee { pub amount: u64, /*Fee*/ }
pub struct Internal(pub u8, /*Internal*/);
pub trait Store { fn get(&self); /*Store*/ }
"""

LIBRARY = """
pub mod proto {
    pub struct Call<Request, Reply>(std::marker::PhantomData<(Request, Reply)>);
    pub const PUSH: Call<Request, Option<Reply>> = Call(std::marker::PhantomData);
    /*before Request*/ #[derive(macros::Message)]
    pub struct Request {
        pub position: Option<Position>,
        #[prost(enumeration = "Form", tag = "2")] pub form: i32,
        pub change: Option<request::Change>,
        /*Request*/
    }
    impl Request { pub fn form(&self) -> i32 { self.form } }
    pub mod request {
        #[derive(macros::Message)]
        pub enum Change { #[prost(enumeration = "super::Mode", tag = "3")] Mode(i32), /*Change*/ }
    }
    pub enum Form { Short, /*Form*/ }
    pub enum Mode { Fast, /*Mode*/ }
    pub struct Position { pub index: u64, /*Position*/ }
    pub struct Reply { pub position: Option<Position>, pub state: State, /*Reply*/ }
    pub enum State { Open, /*State*/ }
}
pub mod client {
    use reckoner_shard::{Record, Verdict};
    pub struct Config { pub credentials: Credentials, pub tuning: Tuning, /*Config*/ }
    pub enum Credentials { Token(String), /*Credentials*/ }
    #[non_exhaustive] pub struct Tuning { pub limits: Limits, /*Tuning*/ }
    pub struct Limits { pub bytes: u64, /*Limits*/ }
    pub enum Error { Invalid { message: String, /*Invalid*/ }, /*Error*/ }
    pub struct Totals { pub accepted: u64, /*Totals*/ }
    pub type Records = Vec<Record>;
    pub trait Sink /*after Sink*/ { fn take(&self); /*Sink*/ }
    pub struct Client(());
    impl Client {
        pub fn connect(_: Config) -> Result<Client, Error> { todo!() }
        pub fn push<F: Fn(&Verdict)>(&self, _: Records, _: F) -> Totals { todo!() }
        pub fn complete(&self, _: &mut reckoner_shard::PlanDocument) {}
        pub fn learn(&self, _: &crate::proto::Reply) {}
    }
}
"""

FILES = """
pub struct Document { pub name: String, /*Document*/ }
pub fn check(_: &Document) {}
impl From<Document> for LIBRARY::client::Error { fn from(_: Document) -> Self { todo!() } }
"""

ONE_CRATE = {
    "reckoner_shard": SHARD,
    "reckoner_client": LIBRARY + "pub mod files {" + FILES.replace("LIBRARY", "crate") + "}",
}
SPLIT = {
    "reckoner_shard": SHARD,
    "reckoner_sdk": LIBRARY,
    "reckoner_files": "mod inner {" + FILES.replace("LIBRARY", "reckoner_sdk") + "} pub use inner::*;"
    "pub use reckoner_sdk::client::Client;",
    "reckoner_client": """
        pub use reckoner_sdk::proto;
        pub mod client { pub use reckoner_sdk::client::*; pub use reckoner_files::Client; }
        pub mod files { pub use reckoner_files::{Document, check}; }
    """,
}

MACROS = """
extern crate proc_macro;
use proc_macro::TokenStream;
#[proc_macro_derive(Message, attributes(prost))]
pub fn message(_: TokenStream) -> TokenStream { TokenStream::new() }
"""

FIELD, VARIANT = "pub planted: u8,", "Planted,"


def setUpModule():
    global FOLDER, MACRO_LIBRARY, RELEASED
    FOLDER = Path(unittest.enterModuleContext(tempfile.TemporaryDirectory()))
    command = ["rustc", "-", "--crate-name=macros", "--crate-type=proc-macro", f"--out-dir={FOLDER}"]
    subprocess.run(command, input=MACROS, text=True, check=True)
    [MACRO_LIBRARY] = FOLDER.glob("libmacros.*")
    RELEASED = facts_of(ONE_CRATE)


def build(crates, planted, document=True):
    """Compiles and documents crates in order. `planted` replaces the marker comments that it names."""
    folder = Path(tempfile.mkdtemp(dir=FOLDER))
    common = ["--edition=2024", "--crate-type=lib", "--cap-lints=allow", f"-L{folder}", f"-L{FOLDER}"]
    common.append(f"--extern=macros={MACRO_LIBRARY}")
    for name, source in crates.items():
        for marker, code in planted.items():
            source = source.replace(f"/*{marker}*/", code)
        path = folder / f"{name}.rs"
        path.write_text(source)
        subprocess.run(["rustc", path, *common, "--emit=metadata", f"--out-dir={folder}"], check=True)
        rustdoc = ["rustdoc", path, *common, "-Zunstable-options", "--output-format=json", f"-o{folder}"]
        if document:
            subprocess.run(rustdoc, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}, check=True)
        common.append(f"--extern={name}={folder}/lib{name}.rmeta")
    return folder


def facts_of(crates, planted=None):
    api = rust_api.Api(build(crates, planted or {}), crates)
    return {*rust_api.facts(api), *closed_types.facts(api)}


class ReExports(unittest.TestCase):
    def test_a_split_keeps_the_facts_of_the_released_crates(self):
        split = facts_of(SPLIT)
        self.assertEqual({fact for fact in split if fact.split()[1].split("::")[0] in ONE_CRATE}, RELEASED)
        self.assertIn("rust reckoner_client::client::Error implements From(Document)", split)
        self.assertIn("rust reckoner_sdk::proto::Position is closed with: index", split)

    def test_a_lost_re_export_fails(self):
        crates = SPLIT | {"reckoner_client": SPLIT["reckoner_client"].replace(", check", "")}
        self.assertIn(
            "removed or changed: rust reckoner_client::files::check", interfaces.breaks(RELEASED, facts_of(crates))
        )

    def test_a_name_shadows_a_glob_and_cycles_end(self):
        source = """
            pub mod a { pub use crate::b::*; pub const N: u8 = 0; pub fn c() {} }
            pub mod b { pub use crate::a::*; pub const N: u16 = 0; pub mod c { pub use crate::b; } }
        """
        facts = facts_of({"x": source})
        self.assertLessEqual({"rust x::a::N: u8", "rust x::a::c::b", "rust x::b::N: u16"}, facts)
        self.assertNotIn("rust x::a::N: u16", facts)


class ClosedTypes(unittest.TestCase):
    def assert_breaks(self, planted, expected, crates=ONE_CRATE):
        found = [line.split(". ")[0] for line in interfaces.breaks(RELEASED, facts_of(crates, planted))]
        self.assertCountEqual(found, expected)

    def test_a_planted_field_fails_and_says_what_to_do(self):
        [line] = interfaces.breaks(RELEASED, facts_of(ONE_CRATE, {"Request": FIELD}))
        self.assertIn("reckoner_client::proto::Request gained planted", line)
        self.assertIn("add a new type", line)

    def test_everything_that_a_program_builds_or_matches_is_closed(self):
        fields = ["client::Config", "client::Limits", "client::Error::Invalid", "proto::Request", "proto::Position"]
        variants = ["client::Credentials", "client::Error", "proto::Form", "proto::Mode", "proto::request::Change"]
        gains = {f"reckoner_client::{path}": "planted" for path in fields}
        gains |= {f"reckoner_client::{path}": "Planted" for path in variants}
        gains |= {"reckoner_shard::Record": "planted", "reckoner_shard::Attribute": "planted"}
        gains |= {"reckoner_shard::Verdict": "Planted"}
        planted = {path.split("::")[-1]: FIELD if name == "planted" else VARIANT for path, name in gains.items()}
        self.assert_breaks(
            planted | {"Invalid": "planted: u8"},
            [f"closed type grew: {path} gained {name}" for path, name in gains.items()],
            SPLIT,
        )

    def test_other_types_may_grow(self):
        planted = dict.fromkeys(
            ["Reply", "Document", "PlanDocument", "Fee", "Totals", "Tuning", "Key", "Refusal"], FIELD
        )
        planted |= dict.fromkeys(["State", "Reason"], VARIANT)
        self.assert_breaks(planted | {"Store": "fn put(&self);", "Sink": "fn flush(&self) {}"}, [])

    def test_a_closed_type_stays_exhaustive(self):
        planted = {"before Request": "#[non_exhaustive]", "Config": "planted: u8", "Error": "#[doc(hidden)] Planted"}
        found = interfaces.breaks(RELEASED, facts_of(ONE_CRATE, planted))
        self.assertEqual(
            [line.split(" has ")[0] for line in found],
            [
                f"closed type changed: reckoner_client::{path}"
                for path in ["client::Config", "client::Error", "proto::Request"]
            ],
        )

    def test_a_trait_requires_nothing_new(self):
        self.assert_breaks(
            {"Sink": "fn flush(&self);", "after Sink": ": Sync"},
            ["closed type grew: reckoner_client::client::Sink gained flush, supertrait Sync"],
        )

    def test_a_release_without_closed_types_allows_growth(self):
        released = {fact for fact in RELEASED if closed_types.CLOSED not in fact}
        self.assertEqual(interfaces.breaks(released, facts_of(ONE_CRATE, {"Request": FIELD})), [])


PROGRAM = """
use reckoner_client::{client::*, files::Document, proto};
use reckoner_shard::{Internal, Store, Verdict, base::refusal::{Reason, Refusal}};
fn position() -> proto::Position { proto::Position { index: 1 } }
fn reply() -> proto::Reply { proto::Reply { position: None, state: proto::State::Open } }
fn document() -> Document { Document { name: String::new() } }
fn name(Document { name }: Document) -> String { name }
fn totals(Totals { accepted }: Totals) -> u64 { accepted }
fn limits(Limits { bytes }: Limits) -> u64 { bytes }
fn state(state: Option<proto::State>) { match state { None | Some(proto::State::Open) => {} } }
fn verdict(verdict: &Verdict) {
    match verdict { Verdict::Accepted | Verdict::Refused(Refusal { reason: Reason::Unknown }) => {} }
}
fn internal() -> Internal { Internal(1) }
fn number(Internal(number): Internal) -> u8 { number }
struct Mine;
impl Store for Mine { fn get(&self) {} }
impl Sink for Mine { fn take(&self) {} }
"""

EXAMPLE = """
```rust
# use reckoner_client::files::{Document, check};
let _: fn(&Document) = check;
```
```sh
not Rust
```
"""


class Programs(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        source, cls.release = FOLDER / "source", FOLDER / "release"
        files = {
            "Cargo.toml": 'workspace.package.edition = "2024"',
            "client/Cargo.toml": 'package.name = "reckoner-client"\ndependencies.reckoner-shard = "1"',
            "client/README.md": EXAMPLE,
            "client/tests/it/main.rs": PROGRAM,
            "tests/Cargo.toml": 'package.name = "reckoner-tests"\ndependencies.reckoner-client = "1"',
            "tests/src/lib.rs": "pub fn help() {}",
            "tests/it/main.rs": "mod calls;\nmod unrelated;",
            "tests/it/calls.rs": "use reckoner_client::client::Client; use reckoner_tests::help;",
            "tests/it/unrelated.rs": "use missing;",
        }
        for name, text in files.items():
            (source / name).parent.mkdir(parents=True, exist_ok=True)
            (source / name).write_text(text)
        subprocess.run("git init -q && git add .", shell=True, cwd=source, check=True, capture_output=True)
        cls.release.mkdir()
        rust_programs.record(source, cls.release / rust_programs.FILE_NAME)
        (cls.release / interfaces.FILE_NAME).write_bytes(lzma.compress("\n".join(RELEASED).encode()))

    def check(self, planted, crates=SPLIT):
        folder = build(crates, planted, document=False)
        libraries = {name: folder / f"lib{name}.rmeta" for name in crates} | {"macros": MACRO_LIBRARY}
        with contextlib.redirect_stdout(io.StringIO()) as output:
            return rust_programs.check(self.release, libraries), output.getvalue()

    def test_programs_compile_after_a_split(self):
        passed, output = self.check({})
        self.assertTrue(passed, output)
        self.assertEqual(output.count("0 errors, 0 tolerated"), 3)

    def test_allowed_growth_is_tolerated(self):
        planted = {"Reply": FIELD, "Totals": FIELD, "Document": "planted: u8", "Internal": "pub u8"}
        passed, output = self.check(planted | {"State": VARIANT, "Reason": VARIANT, "Store": "fn put(&self);"})
        self.assertTrue(passed, output)
        self.assertIn("0 errors, 9 tolerated", output)

    def test_growth_of_closed_types_fails_beside_allowed_growth(self):
        planted = {"Position": FIELD, "Limits": FIELD, "Verdict": VARIANT, "Sink": "fn flush(&self);", "Reply": FIELD}
        passed, output = self.check(planted)
        self.assertFalse(passed)
        self.assertIn("4 errors, 1 tolerated", output)

    def test_another_error_fails(self):
        passed, output = self.check({}, SPLIT | {"reckoner_client": SPLIT["reckoner_client"].replace(", check", "")})
        self.assertFalse(passed)
        self.assertIn("unresolved import `reckoner_client::files::check`", output)

    def test_a_build_without_the_crates_fails(self):
        self.assertFalse(self.check({}, {})[0])

    def test_the_workspaces_own_build_of_a_library_is_chosen(self):
        def artifact(version, opt_level, file_name):
            return {
                "reason": "compiler-artifact",
                "package_id": f"registry+https://github.com/rust-lang/crates.io-index#rand@{version}",
                "target": {"name": "rand"},
                "profile": {"opt_level": opt_level},
                "features": [],
                "filenames": [f"{file_name}.rlib", f"{file_name}.rmeta"],
            }

        messages = [artifact("0.9.2", "1", "ours"), artifact("0.9.2", "0", "host"), artifact("0.8.5", "1", "old")]
        artifacts, lock_file = FOLDER / "artifacts.json", FOLDER / "Cargo.lock"
        artifacts.write_text("\n".join(map(json.dumps, [*messages, {"reason": "build-finished"}])))
        lock_file.write_text('[[package]]\nname = "reckoner-client"\ndependencies = ["rand 0.9.2"]')
        self.assertEqual(rust_programs.built_libraries(artifacts, lock_file), {"rand": Path("ours.rlib")})


if __name__ == "__main__":
    unittest.main()
