"""Lists the public Rust API of the crates as facts for `interfaces.py`, from rustdoc's JSON.

Items are listed under every path by which a caller can name them, so a move that leaves a re-export changes nothing,
even if the item moves to another crate. Signatures name a type by the last part of its path for the same reason.
"""

import json
import os
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# The compiler derives these. Callers depend on the first two; the others are unstable or incidental.
AUTO_TRAITS = {"Send", "Sync"}


def libraries(source: Path) -> list[str]:
    """The library crates that a checkout publishes."""
    command = ["cargo", "metadata", "--no-deps", "--offline", "--format-version=1"]
    packages = json.loads(subprocess.run(command, cwd=source, stdout=subprocess.PIPE, check=True).stdout)["packages"]
    targets = (target for package in packages if package["publish"] != [] for target in package["targets"])
    return sorted(target["name"] for target in targets if "lib" in target["kind"])


def build(source: Path) -> Path:
    """Documents the crates of a checkout as JSON, which a stable compiler writes only with RUSTC_BOOTSTRAP."""
    target = source.resolve() / "target/api"
    environment = os.environ | {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "-Z unstable-options --output-format json"}
    packages = [f"--package={crate.replace('_', '-')}" for crate in libraries(source)]
    command = ["cargo", "doc", "--locked", "--lib", "--no-deps", f"--target-dir={target}", *packages]
    subprocess.run(command, cwd=source, env=environment, check=True)
    return target / "doc"


@dataclass(eq=False)
class Item:
    """An item of rustdoc's index. The ids in `inner` are valid only in the item's crate."""

    crate: str
    name: str
    kind: str
    inner: Any
    attributes: list[Any]


class Api:
    """The items of several crates, with the references between the crates resolved."""

    def __init__(self, folder: Path, crates: Iterable[str]) -> None:
        self.items: dict[tuple[str, int], Item] = {}
        self.roots: dict[str, Item] = {}
        self.foreign_impls: dict[Item, list[Item]] = defaultdict(list)
        definitions: dict[tuple[str, ...], list[tuple[str, int]]] = defaultdict(list)
        for crate in crates:
            document = json.loads((folder / f"{crate}.json").read_text())
            for item in document["index"].values():
                [(kind, inner)] = item["inner"].items()
                self.items[crate, item["id"]] = Item(crate, item["name"], kind, inner, item["attrs"])
            for number, summary in document["paths"].items():
                definitions[(summary["kind"], *summary["path"])].append((crate, int(number)))
            self.roots[crate] = self.items[crate, document["root"]]
        blocks = [item for item in self.items.values() if item.kind == "impl"]

        # Each crate has its own id for an item, but all crates agree on the path of its definition.
        for (_, home, *_), keys in definitions.items():
            if found := [self.items[key] for key in keys if key[0] == home and key in self.items]:
                self.items.update({key: found[0] for key in keys if key[0] != home})

        # rustdoc lists `impl From<A> for B` under both types, but only within one crate.
        for block in blocks:
            if block.inner["trait"] and not block.inner["blanket_impl"]:
                for item in self.mentioned(block, [block.inner["for"], block.inner["trait"]["args"]]):
                    if item.crate != block.crate:
                        self.foreign_impls[item].append(block)

    def find(self, origin: Item, ids: Iterable[int | None]) -> list[Item]:
        """The items behind ids that `origin` uses. Hidden items and those of other projects are left out."""
        return [item for number in ids if number is not None and (item := self.items.get((origin.crate, number)))]

    def mentioned(self, origin: Item, part: Any) -> Iterator[Item]:
        """The items that a type or a bound names, at any depth."""
        if isinstance(part, dict):
            if "path" in part:
                yield from self.find(origin, [part["id"]])
            part = list(part.values())
        for value in part if isinstance(part, list) else []:
            yield from self.mentioned(origin, value)

    def impls(self, item: Item) -> list[Item]:
        if item.kind not in ("struct", "enum"):
            return []
        return self.find(item, item.inner["impls"]) + self.foreign_impls[item]

    def members(self, item: Item, globbed: tuple[Item, ...] = ()) -> list[tuple[str, Item | None]]:
        """The public members of a module, type, trait or block. A re-export from another project has no item."""
        if item.kind not in ("module", "struct", "enum", "variant", "trait", "impl") or item in globbed:
            return []
        ids = item.inner.get("items", []) + item.inner.get("variants", [])
        if isinstance(item.inner.get("kind"), dict):
            [shape] = item.inner["kind"].values()
            ids += shape if isinstance(shape, list) else shape["fields"]

        named: list[tuple[str, Item | None]] = []
        from_globs: list[tuple[str, Item | None]] = []
        for member in self.find(item, ids):
            if member.kind != "use":
                named.append((member.name, member))
                continue
            target = next(iter(self.find(member, [member.inner["id"]])), None)
            if not member.inner["is_glob"]:
                named.append((member.inner["name"], target))
            elif target:
                from_globs += self.members(target, (*globbed, item))
        shadowing = {(name, is_value(member)) for name, member in named}
        return named + [(name, member) for name, member in from_globs if (name, is_value(member)) not in shadowing]

    def paths(self) -> Iterator[tuple[str, Item | None]]:
        """Every public path, with its item."""

        def walk(path: str, item: Item | None, parents: tuple[Item, ...]) -> Iterator[tuple[str, Item | None]]:
            yield path, item
            if item and item not in parents:
                for owner in [item, *(block for block in self.impls(item) if block.inner["trait"] is None)]:
                    for name, member in self.members(owner):
                        yield from walk(f"{path}::{name}", member, (*parents, item))

        for crate, root in self.roots.items():
            yield from walk(crate, root, ())


def is_value(item: Item | None) -> bool:
    """Values have their own namespace, so a function does not shadow a module of the same name."""
    return item is not None and item.kind in ("function", "constant", "static")


def facts(api: Api) -> Iterator[str]:
    for path, item in api.paths():
        yield f"rust {path}"
        if item:
            yield from (f"rust {path}{detail}" for detail in details(api, item))


def details(api: Api, item: Item) -> Iterator[str]:
    inner = item.inner
    if item.kind == "function":
        parameters = inner["sig"]["inputs"]
        inputs = ", ".join(("self: " if name == "self" else "") + render(declared) for name, declared in parameters)
        yield f"({inputs}) -> {render(inner['sig']['output'])}{' async' if inner['header']['is_async'] else ''}"
    elif item.kind == "struct_field":
        yield f": {render(inner)}"
    elif item.kind in ("constant", "static", "type_alias", "assoc_const"):
        yield f": {render(inner['type'])}"

    for block in (block.inner for block in api.impls(item)):
        if block["trait"] and block["blanket_impl"] is None and not block["is_negative"]:
            name = render(block["trait"])
            if not block["is_synthetic"] or name in AUTO_TRAITS:
                yield f" implements {name}"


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
