"""Finds the closed types of the Rust API, and reports those that have grown since a release.

A type is closed if a program builds or matches it in order to call the client:

- A program builds gRPC requests, the arguments of the calling library's functions, and everything that they contain.
- A program matches the enums that the library returns or passes to a callback, such as its errors.
- A program implements the library's traits.

Replies and parsed documents are not closed, even if a function takes them, but a type that a request contains always
is. A type that already has a private field or is `#[non_exhaustive]` may grow too, because that breaks no program.
"""

import re
from collections.abc import Iterable, Iterator
from typing import Any

from rust_api import Api, Item, render

# The calling library is everything in these crates, except for the modules that serve the command line, read and
# write files, or convert messages for the server.
LIBRARY_CRATES = {"reckoner_client", "reckoner_sdk"}
OTHER_MODULES = {"backup", "cli", "customers", "db8d293", "effect", "export", "files", "invoice", "source", "wire"}

# Parsed documents and the list of error codes grow with their schemas, as replies do.
GROWING = re.compile(r".*Document|.*::pricing::catalogue::Catalogue|.*::refusal::Reason")

# The kinds of item that are closed if a program builds them (True), and if it only receives them (False).
CLOSED_KINDS = {True: {"struct", "enum", "variant", "trait"}, False: {"enum", "variant"}}

CLOSED = " is closed with: "

# An item, and whether the program builds it (True) or receives it (False).
Use = tuple[Item, bool]


def facts(api: Api) -> Iterator[str]:
    """One fact for each path of a closed type or trait, with all members that a program has to name."""
    closed = closed_items(api)
    for path, item in api.paths():
        if item and item in closed and is_exhaustive(item):
            yield f"rust {path}{CLOSED}{', '.join(sorted(required_members(api, item)))}"


def parse(facts: Iterable[str]) -> dict[str, set[str]]:
    """The members of each closed path."""
    pairs = (fact.removeprefix("rust ").split(CLOSED) for fact in facts if CLOSED in fact)
    return {path: set(members.split(", ")) - {""} for path, members in pairs}


def breaks(released: set[str], current: set[str]) -> Iterator[str]:
    closed_now = parse(current)
    for path, members in parse(released).items():
        if gained := closed_now.get(path, set()) - members:
            yield (
                f"closed type grew: {path} gained {', '.join(sorted(gained))}. Released programs build, match or "
                "implement it in full. Leave it as released, and add a new type with a new call or function that "
                "takes it. A new method of a trait needs a default body."
            )
        elif path not in closed_now and f"rust {path}" in current:
            yield (
                f"closed type changed: {path} has a private or hidden member, is #[non_exhaustive], or is no longer "
                "part of a call. Released programs build or match it in full. Leave it as released, and add a new type."
            )


def closed_items(api: Api) -> set[Item]:
    graph = Graph(api)
    requests: set[Use] = set()
    replies: set[Use] = set()
    entries: set[Use] = set()
    for path, item in api.paths():
        crate, module, *_ = *path.split("::"), ""
        if item is None or crate not in LIBRARY_CRATES or module in OTHER_MODULES:
            continue
        if item.kind == "constant" and render(item.inner["type"]).startswith("Call("):
            request, reply = item.inner["type"]["resolved_path"]["args"]["angle_bracketed"]["args"]
            requests.update(graph.uses(item, request, is_built=True))
            replies.update(graph.uses(item, reply, is_built=False))
        elif item.kind == "trait":
            entries.add((item, True))
        # The generated functions are accessors, which say nothing about who builds a message.
        elif item.kind == "function" and module != "proto":
            entries.add((item, False))

    growing = {item for item, _ in graph.reach(replies, set())}
    growing |= {item for path, item in api.paths() if item and item.kind != "variant" and GROWING.fullmatch(path)}
    used = graph.reach(requests, set()) | graph.reach(entries, growing)
    return {item for item, is_built in used if item.kind in CLOSED_KINDS[is_built]}


class Graph:
    """Leads from an item that a program uses to the other items that it then has to build or receive."""

    def __init__(self, api: Api) -> None:
        self.api = api
        self.path_of = {item: path for path, item in api.paths() if item}
        self.enums = {path: item for path, item in api.paths() if item and item.kind == "enum"}

    def reach(self, start: set[Use], excluded: set[Item]) -> set[Use]:
        found: set[Use] = set()
        pending = list(start)
        while pending:
            use = pending.pop()
            if use not in found and use[0] not in excluded:
                found.add(use)
                pending += self.neighbours(*use)
        return found

    def neighbours(self, item: Item, is_built: bool) -> Iterator[Use]:
        if item.kind == "function":
            # The program supplies the arguments of a function that it receives, and the result of one that it writes.
            signature = item.inner["sig"]
            yield from self.uses(item, [signature["inputs"], item.inner["generics"]], not is_built)
            yield from self.uses(item, signature["output"], is_built)
        elif item.kind in ("struct_field", "type_alias"):
            yield from self.uses(item, item.inner, is_built)
        else:
            yield from ((member, is_built) for _, member in self.api.members(item) if member)
        yield from ((enum, is_built) for enum in self.prost_enums(item))
        if is_built and item.kind == "struct" and not is_exhaustive(item):
            yield from ((method, False) for method in self.methods(item) if self.is_constructor(method, item))

    def uses(self, origin: Item, part: Any, is_built: bool) -> Iterator[Use]:
        """The items that a type names. The arguments of a closure travel in the opposite direction."""
        if isinstance(part, dict):
            if "path" in part:
                yield from ((item, is_built) for item in self.api.find(origin, [part["id"]]))
            for key, value in part.items():
                yield from self.uses(origin, value, is_built != (key == "inputs"))
        elif isinstance(part, list):
            for value in part:
                yield from self.uses(origin, value, is_built)

    def methods(self, item: Item) -> Iterator[Item]:
        for block in self.api.impls(item):
            if block.inner["trait"] is None:
                yield from (member for _, member in self.api.members(block) if member and member.kind == "function")

    def is_constructor(self, method: Item, owner: Item) -> bool:
        output = method.inner["sig"]["output"]
        return owner in self.api.mentioned(method, output) or re.search(r"\bSelf\b", render(output)) is not None

    def prost_enums(self, item: Item) -> Iterator[Item]:
        """prost stores an enum as `i32`. An attribute names the enum, relative to the module of the message."""
        for name in re.findall(r'prost\(.*?enumeration(?: *= *"|\()([\w:#]+)', str(item.attributes)):
            parts = self.path_of[item].split("::")[:-2]
            for part in name.replace("r#", "").split("::"):
                parts = parts[:-1] if part == "super" else [*parts, part]
            yield self.enums["::".join(parts)]


def is_exhaustive(item: Item) -> bool:
    """Whether another crate can name all members, and therefore breaks if there is a new one."""
    if "non_exhaustive" in item.attributes or item.inner.get("has_stripped_variants"):
        return False
    if not isinstance(item.inner.get("kind"), dict):
        return True
    [shape] = item.inner["kind"].values()
    return None not in shape if isinstance(shape, list) else not shape["has_stripped_fields"]


def required_members(api: Api, item: Item) -> Iterator[str]:
    for name, member in api.members(item):
        if member and not (item.kind == "trait" and has_default(member)):
            yield name
    for bound in item.inner.get("bounds", []):
        if "trait_bound" in bound:
            yield f"supertrait {bound['trait_bound']['trait']['path'].split('::')[-1]}"


def has_default(member: Item) -> bool:
    return bool(member.inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]])
