"""Checks that this checkout still offers the names that the last release's user docs show.

    python3 tests/compatibility/interfaces.py check --binary target/debug/reckoner
    python3 tests/compatibility/interfaces.py record --source CHECKOUT --binary RELEASED_BINARY --release COMMIT

tests/releases/COMMIT/interfaces.txt lists the names, each after its kind. To remove one, add a list item under
`### Removed` in the unreleased entry of CHANGELOG.md. The item's first sentence has the name in backticks, and the
rest gives the upgrade step. Two shorter forms also count, if the product offers nothing of that form any more:

- The start of a name, such as the command `bills close` or the crate `reckoner-client`, covers all that belongs to it.
- The end of a name, such as the flag `--root` or the field `scope.region`, covers it wherever it occurred.
"""

import argparse
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from harness import RELEASES, ROOT
from offered_names import Name, accepts, offered_names, rust_imports

FILE_NAME = "interfaces.txt"
NOT_USER_DOCS = ("ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "bench/", "docs/inside/", "raft/", "tests/")

# The guide and the examples of each client. A client's names count only if they appear there, or in a code block of
# its language on another page.
CLIENT_DOCS = {
    "python": ("py|python", ["client/python/README.md", "examples/ai-api/app.py"]),
    "typescript": ("ts|js", ["client/typescript/README.md"]),
    "rust": ("rust", ["client/README.md", "examples/rust-producer/src/main.rs"]),
}


def code_of(page: str) -> list[str]:
    """The code blocks and code spans of a Markdown page."""
    parts = page.split("```")
    spans = [" ".join(span.split()) for prose in parts[::2] for span in re.findall(r"`([^`]+)`", prose)]
    return parts[1::2] + spans


def user_code(source: Path) -> list[str]:
    pages = [*source.glob("*.md"), *source.glob("docs/**/*.md"), *source.glob("examples/**/README.md")]
    pages += [*source.glob("client/README.md"), *source.glob("client/*/README.md")]
    pages = [page for page in pages if not str(page.relative_to(source)).startswith(NOT_USER_DOCS)]
    return [code for page in pages for code in code_of(page.read_text())]


def client_code(source: Path, kind: str, all_code: list[str]) -> str:
    languages, paths = CLIENT_DOCS[kind]
    code = [block for block in all_code if re.match(rf"({languages})[,\n]", block)]
    for path in paths:
        text = (source / path).read_text()
        code += code_of(text) if path.endswith(".md") else [text]
    return "\n".join(code)


def hidden_command_names(binary: Path, code: list[str], offered: set[Name]) -> Iterator[Name]:
    """Commands and flags that the docs show and the binary accepts, although its help omits them."""
    commands = {name for kind, name in offered if kind == "command"}
    groups = {name.rpartition(" ")[0] for name in commands}
    flags = {word for kind, name in offered if kind == "flag" for word in name.split()}
    candidates = set()
    for span in code:
        if match := re.fullmatch(r"([a-z -]*?) ?(--[a-z-]+)", span):
            command, flag = match.groups()
            owners = commands & {command} if command or flag in flags else commands - groups
            candidates |= {("flag", f"{owner} {flag}") for owner in owners if ("flag", flag) not in offered}
        elif re.fullmatch(r"[a-z]+( [a-z-]+)+", span) and span.rpartition(" ")[0] in groups:
            candidates.add(("command", span))
    return (candidate for candidate in candidates - offered if accepts(binary, candidate[1]))


def documented_names(source: Path, binary: Path) -> set[Name]:
    """The names that a release both offers and shows in its user docs."""
    offered, code = offered_names(source, binary), user_code(source)
    texts = {kind: client_code(source, kind, code) for kind in CLIENT_DOCS} | {"": "\n".join(code)}
    words = {kind: set(re.findall(r"\w+", text)) for kind, text in texts.items()}
    rust_spans = re.findall(r"^[\w:-]+$", texts["rust"], re.MULTILINE)
    rust_paths = {path for path in rust_imports(texts["rust"], "use") if path.startswith("reckoner_")}
    unresolved = rust_paths - {name for _, name in offered}
    assert not unresolved, f"offered_names.py does not find {unresolved}, which the examples import"
    rust_paths |= {path for span in rust_spans for path in (span.replace("-", "_"), f"reckoner_sdk::{span}")}
    rust_members = {*rust_spans, *re.findall(r"(?<=[.:])\w+|\w+(?=: |,\n)", texts["rust"])}

    def is_shown(kind: str, name: str) -> bool:
        parts, shown = re.findall(r"\w+", re.sub(r"\{\w+\}", "", name)), words.get(kind, words[""])
        if kind == "rust":
            return name in rust_paths or (name[0].isupper() and parts[0] in shown and parts[1] in rust_members)
        if kind == "grpc":
            # The docs list the services, and refer to the proto files for their calls.
            return parts[0] in words["rust"] or name in code or parts[-1] in code
        if kind == "route":
            return shown.issuperset(parts)
        # The docs often omit the class, schema or parent field that a name belongs to.
        return shown.issuperset(parts[-2:] if name.endswith(")") else parts[-1:])

    return {name for name in offered if is_shown(*name)} | {*hidden_command_names(binary, code, offered)}


def announced_removals(changelog: str) -> set[str]:
    """The code spans in the first sentence of each list item under `### Removed` in the unreleased entry."""
    entry = re.search(r"^## [^\n]*\(unreleased\)$(.*?)(?=^## |\Z)", changelog, re.MULTILINE | re.DOTALL)
    section = entry and re.search(r"^### Removed$(.*?)(?=^### |\Z)", entry[1], re.MULTILINE | re.DOTALL)
    items = re.findall(r"^ *- (.*(?:\n +(?![ -]).*)*)", section[1] if section else "", re.MULTILINE)
    sentences = (re.findall(r"^(?:`[^`]*`|(?![.:;]\s)[^`])*", item)[0] for item in items)
    spans = {span.removeprefix("reckoner ") for sentence in sentences for span in code_of(sentence)}
    return {span.replace("-", "_") if span.startswith("reckoner-") else span for span in spans}


def covers(span: str, name: str) -> bool:
    """Whether `span` is the name, a start of it, or an end of it that is more than a word."""
    is_start = name.startswith(span) and name[len(span) :][:1] in ("", *" .:/?([=")
    is_end = name.endswith((f" {span}", f".{span}")) and (span.startswith("--") or "." in span)
    return is_start or is_end


def unannounced_removals(released: set[Name], offered: set[Name], changelog: str) -> list[Name]:
    def comparable(name: Name) -> Name:
        """A caller never sees the name of a path parameter."""
        return name[0], re.sub(r"\{\w+\}", "{}", name[1])

    remaining, spans = set(map(comparable, offered)), announced_removals(changelog)

    def is_announced(kind: str, name: str) -> bool:
        kinds = ("command", "flag") if kind == "flag" else (kind,)
        return name in spans or any(
            not any(other_kind in kinds and covers(span, other) for other_kind, other in offered)
            for span in spans
            if covers(span, name)
        )

    return sorted(name for name in released if comparable(name) not in remaining and not is_announced(*name))


def released_names() -> set[Name]:
    [path] = RELEASES.glob(f"*/{FILE_NAME}")
    return {(kind, name) for kind, _, name in (line.partition(" ") for line in path.read_text().splitlines())}


def check(source: Path, binary: Path, released: set[Name]) -> list[str]:
    """Describes each released name that is gone without an entry in the changelog."""
    offered = offered_names(source, binary)
    offered |= {name for name in released - offered if name[0] in ("command", "flag") and accepts(binary, name[1])}
    removals = unannounced_removals(released, offered, (source / "CHANGELOG.md").read_text())
    return [f"{kind} `{name}` is gone, and CHANGELOG.md does not list it under Removed" for kind, name in removals]


def record(source: Path, binary: Path, release: str) -> None:
    """Writes the list of a release, in place of the list of the release before it."""
    lines = sorted(f"{kind} {name}\n" for kind, name in documented_names(source, binary))
    for earlier in RELEASES.glob(f"*/{FILE_NAME}"):
        earlier.unlink()
    (RELEASES / release).mkdir(exist_ok=True)
    (RELEASES / release / FILE_NAME).write_text("".join(lines))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("mode", choices=["check", "record"])
    parser.add_argument("--source", type=Path, default=ROOT, help="a checkout; this one by default")
    parser.add_argument("--binary", type=Path, required=True, help="the binary built from it")
    parser.add_argument("--release", help="the folder in tests/releases to record in")
    arguments = parser.parse_args()
    if arguments.mode == "record":
        record(arguments.source, arguments.binary, arguments.release or parser.error("record needs --release"))
        return 0
    problems = check(arguments.source, arguments.binary, released_names())
    print("\n".join(problems) or "every documented name is offered, or its removal is announced")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
