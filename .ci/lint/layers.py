"""usage: layers.py

Fails if a crate depends on a higher layer, or if the code map of ARCHITECTURE.md differs from the workspace.
"""

import json
import re
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

SUPPORT = "node/support"
# A crate may depend on its own layer and on lower ones. All other directories form the top layer.
LAYERS = {
    SUPPORT: 0,
    "node/common": 1,
    "node/replication": 2,
    "node/backup": 2,
    "node/transactions": 3,
    "node/sql": 4,
    "node/server": 5,
}
TOP_LAYER = 6

# What the layers allow, but a crate must not reach even through other crates.
FORBIDDEN = {
    "node-engine": {"node-coordination", "node-sql-geometry", "node-tables"},
    "node-playground": {"node-sql-catalog", "node-sql-parser"},
    "node-sim": {"node-sql-catalog", "node-sql-parser"},
}
PARSER_DEPENDENCIES = {"node-error-codes", "node-sql-lexer", "node-sql-types"}


@dataclass(frozen=True)
class Crate:
    name: str
    directory: str
    # The workspace crates that it uses outside its tests.
    dependencies: frozenset[str]

    @property
    def layer(self) -> int:
        return LAYERS.get(self.directory.rpartition("/")[0], TOP_LAYER)


def read_workspace() -> dict[str, Crate]:
    command = ["cargo", "metadata", "--format-version=1", "--no-deps", "--offline"]
    packages = json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]
    return {
        package["name"]: Crate(
            package["name"],
            Path(package["manifest_path"]).parent.relative_to(ROOT).as_posix(),
            frozenset(used["name"] for used in package["dependencies"] if "path" in used and used["kind"] != "dev"),
        )
        for package in packages
    }


def reachable(name: str, crates: dict[str, Crate]) -> set[str]:
    direct = crates[name].dependencies
    return set(direct).union(*(reachable(used, crates) for used in direct))


def layering_problems(crates: dict[str, Crate]) -> list[str]:
    problems = [
        f"{crate.name} depends on {used}, which is in a higher layer"
        for crate in crates.values()
        for used in sorted(crate.dependencies)
        if crates[used].layer > crate.layer
    ]
    for name, forbidden in FORBIDDEN.items():
        reached = reachable(name, crates) & {crates[used].name for used in forbidden}
        problems += [f"{name} must not depend on {used}, directly or indirectly" for used in sorted(reached)]
    extra = crates["node-sql-parser"].dependencies - PARSER_DEPENDENCIES
    return problems + [f"node-sql-parser must not depend on {used}" for used in sorted(extra)]


def listed_dependencies(crate: Crate, crates: dict[str, Crate]) -> str:
    """The last column of a crate's row in the code map."""
    shown = (used for used in crate.dependencies if not crates[used].directory.startswith(SUPPORT))
    return ", ".join(sorted(used.removeprefix("node-") for used in shown))


def code_map_problems(page: str, crates: dict[str, Crate]) -> list[str]:
    rows = re.findall(r"^\| `([^`]+)` \| `([^`]+)` \|[^|]+\|([^|]*)\|$", page, re.MULTILINE)
    listed = {(directory, name, dependencies.strip()) for directory, name, dependencies in rows}
    actual = {(crate.directory, crate.name, listed_dependencies(crate, crates)) for crate in crates.values()}
    return [
        f"ARCHITECTURE.md {problem}: | `{directory}` | `{name}` | … | {dependencies} |"
        for problem, wrong in (("has an outdated row", listed - actual), ("lacks the row", actual - listed))
        for directory, name, dependencies in sorted(wrong)
    ]


def path_problems(page: str) -> list[str]:
    """The page gives a path from the repository's root, or from `node/sql` where it says so."""
    return [
        f"ARCHITECTURE.md names {path}, which does not exist"
        for path in sorted(set(re.findall(r"`([\w.-]+(?:/[\w.-]+)+)`", page)))
        if not (ROOT / path).exists() and not (ROOT / "node/sql" / path).exists()
    ]


def main() -> int:
    crates = read_workspace()
    page = (ROOT / "ARCHITECTURE.md").read_text()
    problems = layering_problems(crates) + code_map_problems(page, crates) + path_problems(page)
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
