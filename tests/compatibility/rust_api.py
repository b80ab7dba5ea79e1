"""Lists the public Rust API of the crates as facts for `interfaces.py`, from rustdoc's JSON.

Items are listed under every path by which a caller can name them, so a move that leaves a re-export changes nothing.
Signatures name a type by the last part of its path for the same reason.
"""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

CRATES = ["reckoner_shard", "reckoner_raft", "reckoner_client", "reckoner_node"]

# The compiler derives these. Callers depend on the first two; the others are unstable or incidental.
AUTO_TRAITS = {"Send", "Sync"}


def build(source: Path) -> Path:
    """Documents the crates of a checkout as JSON, which a stable compiler writes only with RUSTC_BOOTSTRAP."""
    target = source.resolve() / "target/api"
    environment = os.environ | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "-Z unstable-options --output-format json"}
    packages = [f"--package={crate.replace('_', '-')}" for crate in CRATES]
    command = ["cargo", "doc", "--locked", "--lib", "--no-deps", f"--target-dir={target}", *packages]
    subprocess.run(command, cwd=source, env=environment, check=True)
    return target / "doc"


def facts(folder: Path) -> Iterator[str]:
    for crate in CRATES:
        document = json.loads((folder / f"{crate}.json").read_text())
        index = {int(key): item for key, item in document["index"].items()}
        yield from item_facts(index, index[document["root"]], f"rust {crate}")


def item_facts(index: dict[int, Any], item: Any, path: str) -> Iterator[str]:
    [(kind, inner)] = item["inner"].items()
    yield path
    if kind == "function":
        inputs = ", ".join(("self: " if name == "self" else "") + render(own) for name, own in inner["sig"]["inputs"])
        yield f"{path}({inputs}) -> {render(inner['sig']['output'])}{' async' if inner['header']['is_async'] else ''}"
    elif kind == "struct_field":
        yield f"{path}: {render(inner)}"
    elif kind in ("constant", "static", "type_alias", "assoc_const"):
        yield f"{path}: {render(inner['type'])}"
    elif kind in ("module", "struct", "enum", "variant", "trait"):
        for name, child in children(index, inner):
            yield from item_facts(index, child, f"{path}::{name}") if child else [f"{path}::{name}"]

    for block in (
        index[own]["inner"]["impl"] for own in (inner.get("impls", []) if kind in ("struct", "enum") else [])
    ):
        if block["trait"] is None:
            for name, child in children(index, block):
                yield from item_facts(index, child, f"{path}::{name}")
        elif block["blanket_impl"] is None and not block["is_negative"]:
            name = render(block["trait"])
            if not block["is_synthetic"] or name in AUTO_TRAITS:
                yield f"{path} implements {name}"


def children(index: dict[int, Any], inner: Any) -> Iterator[tuple[str, Any]]:
    """The public members of a module, type or block, by name. A re-export from another crate has no item."""
    ids = inner.get("items", []) + inner.get("variants", [])
    if isinstance(inner.get("kind"), dict):
        [shape] = inner["kind"].values()
        ids += shape if isinstance(shape, list) else shape["fields"]
    for child in (index[own] for own in ids if own in index):
        export = child["inner"].get("use")
        if export is None:
            yield child["name"], child
        elif not export["is_glob"]:
            yield export["name"], index.get(export["id"])
        elif export["id"] in index:
            yield from children(index, *index[export["id"]]["inner"].values())


def render(part: Any) -> str:
    """A type as compact text, without ids, lifetimes and module paths."""
    if isinstance(part, list):
        return "(" + ", ".join(filter(None, map(render, part))) + ")"
    if not isinstance(part, dict):
        return "" if part is None else str(part)
    if "path" in part:
        return str(part["path"].split("::")[-1]) + render(part["args"])
    if "is_mutable" in part:
        return f"&{'mut ' if part['is_mutable'] else ''}{render(part['type'])}"
    texts = (render(value) for key, value in part.items() if key not in ("id", "lifetime", "outlives", "modifier"))
    text = " ".join(text for text in texts if text not in ("", "()"))
    return f"[{text}]" if "slice" in part else text
