"""Checks that this checkout still offers every interface of every release.

    python3 tests/compatibility/interfaces.py --binary target/debug/reckoner

An interface is a set of facts, one a line, such as `command bills show` or `proto Bill.number = 1: string`. A fact of
a release that is missing now fails the check. New facts pass, except a new requirement (`OWNER requires NAME`) on
something that the release already had, and a new member of a closed Rust type (see `closed_types.py`).
Needs `pip install grpcio-tools urllib3`.
"""

import argparse
import dataclasses
import importlib
import inspect
import json
import lzma
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import closed_types
import rust_api
import scenario
from harness import RELEASES, ROOT, Installation

FILE_NAME = "interfaces.txt.xz"
REQUIRES = " requires "

# Facts of a release that the check skips, by their beginning.
EXEMPT = {
    "905223a6": (
        # Its OpenAPI file gives the event feed's schema for these bodies. The node has always required CloudEvents.
        "http POST /v1/events body application/cloudevents+json ",
        "http POST /v1/events body application/cloudevents-batch+json ",
        # This internal type gained a field on the heap in 0.2.0.
        "rust reckoner_shard::machine::command::PlainBill implements Copy",
    ),
}


def collect(source: Path, binary: Path, rustdoc: Path | None) -> set[str]:
    """All facts of a checkout and its binary. `rustdoc` has the crates' JSON documentation; it is built if absent."""
    with tempfile.TemporaryDirectory() as folder, Installation(binary, Path(folder)) as installation:
        facts = set(command_line(installation, [], declared_aliases(source)))
        for kind in ["Catalogue", "Hierarchy", "Contract", "Plan"]:
            schema = installation.json(f"schema {kind}")
            facts |= set(schema_facts(f"document {kind}", schema, schema, is_input=True))
        facts |= set(outputs(installation))
    facts |= {*openapi(source), *protos(source), *python_package(source), *metrics(source)}
    api = rust_api.Api(rustdoc or rust_api.build(source), rust_api.libraries(source))
    return facts | {*rust_api.facts(api), *closed_types.facts(api)}


def breaks(released: set[str], current: set[str]) -> list[str]:
    missing = (fact for fact in released - current if REQUIRES not in fact and closed_types.CLOSED not in fact)
    removed = [f"removed or changed: {fact}" for fact in missing]
    added = [fact for fact in current - released if REQUIRES in fact and fact.split(REQUIRES)[0] in released]
    return sorted(removed + [f"newly required: {fact}" for fact in added] + [*closed_types.breaks(released, current)])


def declared_aliases(source: Path) -> set[str]:
    """Hidden aliases of commands. Help omits them, so each is tried under every command that has subcommands."""
    text = "".join(path.read_text() for path in source.glob("client/**/cli/**/*.rs"))
    return {name for names in re.findall(r"\balias(?:es)? = (.*)\)", text) for name in re.findall(r'"(.+?)"', names)}


def command_line(installation: Installation, words: list[str], aliases: set[str]) -> Iterator[str]:
    line = " ".join(words)
    owner, text = f"command {line}".strip(), installation.run(f"{line} -h")
    yield owner
    yield from flags(owner, text)
    listed = re.search(r"^Commands:\n((?:  .*\n)+)", text, re.MULTILINE)
    if listed:
        names = set(re.findall(r"^  (\S+)", listed[1], re.MULTILINE)) - {"help"}
        for name in names:
            yield from command_line(installation, [*words, name], aliases)
        yield from (
            f"{owner} {name}" for name in aliases - names if installation.attempt(f"{line} {name} -h").returncode == 0
        )


def flags(owner: str, text: str) -> Iterator[str]:
    for short, long, value, rest in re.findall(r"^ +(?:(-\w), )?(--[\w-]+)( <\S+)?(.*)$", text, re.MULTILINE):
        others = re.findall(r"--[\w-]+", "".join(re.findall(r"\[alias(?:es)?: (.*?)\]", rest)))
        yield from (f"{owner} {name}{' VALUE' if value else ''}" for name in [short, long, *others] if name)
        yield from (f"{owner} {long} from ${name}" for name in re.findall(r"\[env: (\w+)", rest))
        for values in re.findall(r"\[possible values: (.*?)\]", rest):
            yield from (f"{owner} {long}={one}" for one in values.split(", "))
    for at, rest in enumerate(re.findall(r"^  [<\[][A-Z](.*)$", text, re.MULTILINE)):
        yield f"{owner} argument {at + 1}"
        for values in re.findall(r"\[possible values: (.*?)\]", rest):
            yield from (f"{owner} argument {at + 1}={one}" for one in values.split(", "))
    # In the usage line, optional parts stand in square brackets and alternatives have a bar.
    usage = re.sub(r"(--[\w-]+) <.*?>", r"\1", re.findall(r"^Usage: (.*)$", text, re.MULTILINE)[0])
    usage = re.sub(r"\[.*?\]|<\S*\|\S*>", "", usage)
    yield from (f"{owner}{REQUIRES}{flag}" for flag in re.findall(r"--[\w-]+", usage))
    positional = re.findall(r"<(?!COMMAND>).*?>", usage)
    yield from (f"{owner}{REQUIRES}argument {at + 1}" for at in range(len(positional)))


def outputs(installation: Installation) -> Iterator[str]:
    """The keys that commands print as JSON, and the settings."""
    story = scenario.Scenario(installation)
    story.play()
    installation.set_clock(scenario.END)
    story.node = installation.serve("data", story.address)
    commands = [query for query in scenario.queries() if not query.startswith("GET ")]
    story.outputs += [(query, installation.json(query)) for query in commands]
    yield from (f"setting {setting['name']}" for setting in installation.json("config show"))
    story.tour()
    for line, output in story.outputs:
        words = re.findall(r"[a-z][a-z-]*", line.split(" -")[0])
        command = " ".join(words[: 3 if words[0] == "cluster" else 2])
        yield from json_keys(f"json {command}: ", output)


def json_keys(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for key, item in value.items():
            yield from json_keys(f"{path}.{key}", item)
    elif isinstance(value, list):
        for item in value:
            yield from json_keys(f"{path}[]", item)
    yield path if value is None else f"{path}: {type(value).__name__}"
    yield path


def schema_facts(path: str, schema: Any, root: Any, is_input: bool, seen: tuple[str, ...] = ()) -> Iterator[str]:
    """The fields, types and choices of a JSON Schema by path, so that definitions may be renamed."""
    if not isinstance(schema, dict):
        return
    yield path

    def inner(suffix: str, part: Any, refs: tuple[str, ...] = seen) -> Iterator[str]:
        return schema_facts(path + suffix, part, root, is_input, refs)

    if (ref := schema.get("$ref")) and ref not in seen:
        yield from inner("", resolve(schema, root), (*seen, ref))
    types = schema.get("type", [])
    yield from (f"{path}: {name}" for name in ([types] if isinstance(types, str) else types))
    yield from (f"{path} = {json.dumps(value)}" for value in schema.get("enum", []))
    if "const" in schema:
        yield f"{path} = {json.dumps(schema['const'])}"
    for choice in schema.get("oneOf", []) + schema.get("anyOf", []) + schema.get("allOf", []):
        tags = [field["const"] for field in choice.get("properties", {}).values() if "const" in field]
        yield from inner(f"<{tags[0]}>" if tags else "", choice)
    for name, field in schema.get("properties", {}).items():
        yield from inner(f".{name}", field)
    yield from inner("[]", schema.get("items"))
    yield from inner(".*", schema.get("additionalProperties"))
    for name in schema.get("required", []):
        yield f"{path}{REQUIRES}{name}" if is_input else f"{path}.{name} is always present"


def resolve(part: Any, root: Any) -> Any:
    if "$ref" not in part:
        return part
    for key in part["$ref"].split("/")[1:]:
        root = root[key]
    return root


def openapi(source: Path) -> Iterator[str]:
    root = json.loads((source / "client/openapi.json").read_text())
    for path, methods in root["paths"].items():
        for method, operation in methods.items():
            owner = f"http {method.upper()} {path}"
            yield from [owner, f"{owner} is {operation.get('operationId')}"]
            yield from (f"{owner} for role {role}" for role in operation.get("x-roles", []))
            for parameter in (resolve(own, root) for own in operation.get("parameters", [])):
                name = f"{parameter['in']} {parameter['name']}"
                yield from schema_facts(f"{owner} {name}", parameter.get("schema"), root, is_input=True)
                if parameter.get("required"):
                    yield f"{owner}{REQUIRES}{name}"
            for name, body in [("body", operation.get("requestBody", {})), *operation["responses"].items()]:
                for media_type, content in resolve(body, root).get("content", {}).items():
                    yield from schema_facts(
                        f"{owner} {name} {media_type} ", content.get("schema", {}), root, name == "body"
                    )


def metrics(source: Path) -> Iterator[str]:
    """Some metrics appear only when something happens, so they are read from the page that lists them all."""
    page = (source / "docs/operate/metrics.md").read_text()
    yield from (f"metric {name}" for name in re.findall(r"`(reckoner_\w+)", page))


def protos(source: Path) -> Iterator[str]:
    descriptors = importlib.import_module("google.protobuf.descriptor_pb2")
    with tempfile.NamedTemporaryFile() as output:
        folder = source / "client/proto"
        compiler = [sys.executable, "-m", "grpc_tools.protoc", f"-I{folder}", f"--descriptor_set_out={output.name}"]
        subprocess.run([*compiler, *folder.glob("*.proto")], check=True)
        files = descriptors.FileDescriptorSet.FromString(output.read()).file

    def definitions(scope: str, messages: Any, enums: Any) -> Iterator[str]:
        for enum in enums:
            yield from (f"proto {scope}.{enum.name}.{value.name} = {value.number}" for value in enum.value)
        for message in messages:
            name = f"{scope}.{message.name}"
            yield f"proto {name}"
            for field in message.field:
                kind = f"{field.Label.Name(field.label)} {field.type_name or field.Type.Name(field.type)}"
                oneof = f" in {message.oneof_decl[field.oneof_index].name}" if field.HasField("oneof_index") else ""
                yield f"proto {name}.{field.name} = {field.number}: {kind}{oneof}"
            yield from definitions(name, message.nested_type, message.enum_type)

    for file in files:
        yield f"proto file {file.name}"
        yield from definitions(file.package, file.message_type, file.enum_type)
        for service in file.service:
            for call in service.method:
                request = "stream " * call.client_streaming + call.input_type
                reply = "stream " * call.server_streaming + call.output_type
                yield f"proto /{file.package}.{service.name}/{call.name}({request}) -> {reply}"


def python_package(source: Path) -> Iterator[str]:
    sys.dont_write_bytecode = True
    sys.path.insert(0, str(source / "client/python/src"))
    package, generated = importlib.import_module("reckoner"), importlib.import_module("reckoner._api")
    # Callers receive the generated classes, although their module is private.
    classes = {
        name: item for name, item in vars(generated).items() if getattr(item, "__module__", "") == generated.__name__
    }
    for name, item in (classes | {name: getattr(package, name) for name in package.__all__}).items():
        yield f"python {name}"
        if inspect.isclass(item):
            yield from (f"python {name} is a {base.__name__}" for base in item.__mro__)
        if dataclasses.is_dataclass(item):
            yield from (f"python {name}.{field.name}: {field.type}" for field in dataclasses.fields(item))
        for member, value in inspect.getmembers(item):
            is_constructor = member == "__init__" and not dataclasses.is_dataclass(item)
            if inspect.isfunction(value) and (is_constructor or not member.startswith("_")):
                yield from parameters(f"python {name}.{member}", value)
            elif isinstance(value, property) and not member.startswith("_"):
                yield f"python {name}.{member}"


def parameters(owner: str, function: Any) -> Iterator[str]:
    yield from [owner, f"{owner} is {'async' if inspect.iscoroutinefunction(function) else 'sync'}"]
    for at, parameter in enumerate(inspect.signature(function).parameters.values()):
        yield f"{owner}({parameter.name})"
        if parameter.kind == parameter.POSITIONAL_OR_KEYWORD:
            yield f"{owner}({parameter.name}) at {at}"
        if parameter.default is parameter.empty and parameter.kind not in (
            parameter.VAR_POSITIONAL,
            parameter.VAR_KEYWORD,
        ):
            yield f"{owner}{REQUIRES}{parameter.name}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, required=True, help="the binary built from this checkout")
    parser.add_argument("--rustdoc", type=Path, help="a folder with rustdoc's JSON of the crates; built if absent")
    arguments = parser.parse_args()
    current, failed = collect(ROOT, arguments.binary, arguments.rustdoc), False
    recorded = sorted(RELEASES.glob(f"*/{FILE_NAME}"))
    for path in recorded:
        released = set(lzma.decompress(path.read_bytes()).decode().splitlines())
        released = {fact for fact in released if not fact.startswith(EXEMPT.get(path.parent.name, ()))}
        found = breaks(released, current)
        print(f"release {path.parent.name}: {len(released)} facts, {len(found)} broken", *found[:200], sep="\n  ")
        failed |= bool(found)
    return int(failed or not recorded)


if __name__ == "__main__":
    sys.exit(main())
