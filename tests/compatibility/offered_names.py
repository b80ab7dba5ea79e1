"""Lists the names that a checkout and its binary offer, for `interfaces.py`. It reads no docs and starts no node."""

import ast
import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# A kind and a name, such as ("flag", "bills show --cycle").
Name = tuple[str, str]


def offered_names(source: Path, binary: Path) -> set[Name]:
    names = {*command_names(binary, ""), *source_names(source)}
    for kind in [name.split()[1] for _, name in names if re.fullmatch(r"schema \w+", name)]:
        schema = json.loads(output(binary, f"schema {kind}"))
        names |= {("field", name) for name in field_names(kind, schema, schema["$defs"])}
    settings = [setting["name"] for setting in json.loads(output(binary, "config show -o json"))]
    names |= {("setting", name) for name in settings}
    if ("variable", "RECKONER_NODE") in names:
        names |= {("variable", f"RECKONER_NODE_{name.upper()}") for name in settings}
    return names


def source_names(source: Path) -> set[Name]:
    names = {*http_names(source), *literal_names(source), *grpc_names(source)}
    names |= {("python", name) for name in python_names(source)}
    names |= {("typescript", name) for name in typescript_names(source)}
    return names | {("rust", name) for name in rust_names(source)}


def run(binary: Path, line: str) -> subprocess.CompletedProcess[str]:
    command = [str(binary.resolve()), *line.split()]
    return subprocess.run(command, env={}, capture_output=True, text=True, timeout=60, check=False)


def output(binary: Path, line: str) -> str:
    done = run(binary, line)
    assert done.returncode == 0, f"reckoner {line}: {done.stderr}"
    return done.stdout


def accepts(binary: Path, line: str) -> bool:
    """Whether the binary parses a command or flag. A flag can take one `-h` as its value, but never the second."""
    done = run(binary, f"{line} -h -h")
    return done.returncode == 0 or "a value is required" in done.stderr


def command_names(binary: Path, command: str) -> Iterator[Name]:
    """A command with its flags and their choices, and all commands below it. Global flags belong to the topmost."""
    text = output(binary, f"{command} -h")
    if command:
        yield "command", command
        text = re.sub(r"^Global options:\n(?: .*\n)+", "", text, flags=re.MULTILINE)
    for entry in re.findall(r"^ {2,6}[-<\[].*(?:\n {7,}.*)*", text, re.MULTILINE):
        entry = " ".join(entry.split())
        declared = re.findall(r"^(?:-\w, )?--[\w-]+|\[alias(?:es)?: .*?\]", entry)
        flags = re.findall(r"(?<!\w)--?\w[\w-]*", " ".join(declared))
        choices = re.findall(r"[^, ]+", " ".join(re.findall(r"\[possible values: (.*?)\]", entry)))
        if not command or not entry.startswith(("-h, --help", "-V, --version")):
            yield from (("flag", f"{command} {flag}".strip()) for flag in flags)
        owner = [command, *(flag for flag in flags if flag.startswith("--"))][:2]
        yield from (("flag", " ".join([*owner, choice]).strip()) for choice in choices)
        yield from (("variable", name) for name in re.findall(r"\[env: (\w+)", entry))
    listed = "".join(re.findall(r"^Commands:\n((?: .*\n)+)", text, re.MULTILINE))
    for name in set(re.findall(r"^  (\S+)", listed, re.MULTILINE)) - {"help"}:
        yield from command_names(binary, f"{command} {name}".strip())


def field_names(path: str, schema: Any, definitions: Any, seen: tuple[str, ...] = ()) -> Iterator[str]:
    """The fields and choices of a JSON Schema by path, such as `Contract.clauses[tax].rates` and `Plan.kind=Plan`."""
    if not isinstance(schema, dict):
        return
    yield path
    if (reference := schema.get("$ref", "#")) not in (*seen, "#"):
        yield from field_names(path, definitions[reference.rpartition("/")[2]], definitions, (*seen, reference))
    yield from (f"{path}={value}" for value in [*schema.get("enum", []), schema.get("const")] if isinstance(value, str))
    parts = [(f".{name}", field) for name, field in schema.get("properties", {}).items()]
    parts += [("", schema.get("items")), ("", schema.get("additionalProperties"))]
    for choice in schema.get("oneOf", []) + schema.get("anyOf", []) + schema.get("allOf", []):
        tags = [field["const"] for field in choice.get("properties", {}).values() if "const" in field]
        parts.append((f"[{tags[0]}]" if tags else "", choice))
    for suffix, part in parts:
        yield from field_names(path + suffix, part, definitions, seen)


def http_names(source: Path) -> Iterator[Name]:
    """Routes with their query parameters, and the JSON keys of each schema."""
    api = json.loads((source / "client/openapi.json").read_text())
    for path, operations in api["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} {path}"
            yield "route", route
            for parameter in operation.get("parameters", []):
                parameter = api["components"]["parameters"].get(parameter.get("$ref", "").split("/")[-1], parameter)
                if parameter["in"] == "query":
                    yield "route", f"{route}?{parameter['name']}"
    for name, schema in api["components"]["schemas"].items():
        yield from (("key", f"{name}.{key}") for key in schema.get("properties", {}))


def proto_text(source: Path) -> str:
    return "".join(path.read_text() for path in source.glob("client/proto/*.proto"))


def grpc_names(source: Path) -> Iterator[Name]:
    for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", proto_text(source), re.MULTILINE | re.DOTALL):
        yield from (("grpc", f"{service}/{call}") for call in re.findall(r"^ +rpc (\w+)", body, re.MULTILINE))


def product_code(*folders: Path) -> Iterator[str]:
    """The source files below these folders, without Rust's tests and comment lines."""
    for path in (path for folder in folders for path in folder.rglob("*") if path.suffix in (".rs", ".py", ".ts")):
        if not path.stem.endswith("_test") and path.parent.name != "tests":
            code = re.split(r"#\[cfg\(test\)\]\nmod \w+ \{", path.read_text())[0]
            yield re.sub(r"(?m)^ *//.*\n", "", code)


def literal_names(source: Path) -> Iterator[Name]:
    """Names that only the source declares: variables, metrics, and the paths that no API description has."""
    for code in product_code(*source.glob("client/*/src"), source / "node/src", *source.glob("node/*/src")):
        variables = re.findall(r'(?<=")[A-Z_]+(?=")|(?<=\benv\.)[A-Z_]+', code)
        yield from (("variable", name) for name in variables if re.match(r"(RECKONER|OTEL|AWS)_|.*_PROXY$", name))
        if "prometheus" in code:
            yield from (("metric", name) for name in re.findall(r'"(reckoner_\w+)"', code))
        yield from (("grpc", name) for name in re.findall(r'"/reckoner\.v1\.(\w+/\w+)"', code))
        routes = re.findall(r'\("([A-Z]+)", "(/v1/[^"]*[^"/])", Handler::', code)
        routes += [("GET", path) for path in re.findall(r'\.route\("(/\w+)", get\(', code)]
        yield from (("route", f"{method} {path}") for method, path in routes)


def python_names(source: Path) -> Iterator[str]:
    """The exported names, with members and parameters. The package is not imported, because it needs urllib3."""
    package = source / "client/python/src/reckoner"
    exported = {"Api", *re.findall(r'"(\w+)",', (package / "__init__.py").read_text())}

    def names(owner: str, node: ast.AST) -> Iterator[str]:
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            yield f"{owner}.{node.target.id}"
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            function = owner if node.name == "__init__" else f"{owner}.{node.name}"
            yield function
            yield from (f"{function}({parameter.arg})" for parameter in [*node.args.args, *node.args.kwonlyargs])
            stored = [part for part in ast.walk(node) if isinstance(getattr(part, "ctx", None), ast.Store)]
            yield from (owner + text[4:] for text in map(ast.unparse, stored) if re.fullmatch(r"self\.\w+", text))
        elif isinstance(node, ast.ClassDef):
            yield f"{owner}.{node.name}"
            yield from (name for member in node.body for name in names(f"{owner}.{node.name}", member))

    for path in package.glob("*.py"):
        for node in ast.parse(path.read_text()).body:
            if getattr(node, "name", "") in exported:
                yield from (name for name in names("reckoner", node) if "._" not in name and "(self)" not in name)


def typescript_names(source: Path) -> Iterator[str]:
    """The exported names, with members and optional parameters. Prettier fixes the layout that this relies on."""
    folder = source / "client/typescript/src"
    exported = set(re.findall(r"\w+", " ".join(re.findall(r"\{([^}]*)\} from", (folder / "index.ts").read_text()))))
    yield from exported - {"type"}
    for code in product_code(folder):
        for owner, body in re.findall(r"(?ms)^export (?:class|interface) (\w+)[^\n]*\{$(.*?)^\}", code):
            members = re.findall(r"(?m)^  (?:(?:async|get|readonly) )*\*?(\w+)\??[(<:](.*)", body)
            members += [(name, "") for name in re.findall(r"(?m)(?:^    |constructor\()readonly (\w+)", body)]
            for member, signature in members if owner in {"Api", *exported} else []:
                yield f"{owner}.{member}"
                yield from (f"{owner}.{member}({option})" for option in re.findall(r"(\w+)\?:", signature))


def rust_imports(code: str, keyword: str) -> Iterator[str]:
    """The paths in statements such as `use a::{b, c};`."""
    for prefix, names in re.findall(rf"(?m)^{keyword} ((?:\w+::)*)\{{?([^;{{}}]+)\}}?;", code):
        yield from (prefix + name.strip() for name in names.split(",") if name.strip())


def rust_names(source: Path) -> Iterator[str]:
    """The public paths of the libraries, and `Type::member` for the types of the SDK and the shard."""
    paths: set[str] = set()
    re_exports: list[tuple[str, str]] = []

    def add_module(module: str, file: Path) -> None:
        code, folder = file.read_text(), file.parent if file.stem in ("lib", "mod") else file.with_suffix("")
        items = re.findall(r"(?m)^pub (?:async |const )*(?:struct|enum|trait|type|fn|const) (\w+)", code)
        items += re.findall(r"(?m)^name_id!\(\s*(?:///.*\s*)*(\w+)", code)
        if "include_proto!" in code:
            items += ["rpc", *re.findall(r"(?m)^(?:message|enum) (\w+)", proto_text(source))]
        paths.update([module, *(f"{module}::{item}" for item in items)])
        for target in rust_imports(code, "pub use"):
            re_exports.append((f"{module}::{re.split('::| as ', target)[-1]}", target.partition(" as ")[0]))
        for child in re.findall(r"(?m)^pub mod (\w+);", code):
            for child_file in filter(Path.exists, [folder / f"{child}.rs", folder / child / "mod.rs"]):
                add_module(f"{module}::{child}", child_file)

    for library in [
        *source.glob("client/src/lib.rs"),
        *source.glob("client/*/src/lib.rs"),
        *source.glob("shard/core/src/lib.rs"),
        source / "shard/src/lib.rs",
    ]:
        crate = re.findall(r'name = "(.*)"', (library.parents[1] / "Cargo.toml").read_text())[0]
        add_module(crate.replace("-", "_"), library)
    # The second pass follows re-exports of re-exports.
    for alias, target in re_exports * 2:
        paths |= {alias, *(alias + path.removeprefix(target) for path in paths if path.startswith(f"{target}::"))}
    yield from paths

    for code in product_code(source / "client/sdk/src", source / "shard/core/src", source / "shard/src"):
        for header, body in re.findall(r"(?ms)^((?:pub struct|pub enum|impl)\b[^\n]*) \{$(.*?)^\}", code):
            owner = re.findall(r"\w+", re.sub(r"<.*?>", "", header))[-1]
            member = r"([A-Z]\w*)" if header.startswith("pub enum") else r"pub (?:async |const )*(?:fn )?(\w+)"
            yield from (f"{owner}::{name}" for name in re.findall(rf"(?m)^    {member}", body))
