"""The plugin's options, on the command line and in pytest's configuration file."""

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Self

import pytest

if TYPE_CHECKING:
    import argparse

    from borealis_db.endpoints import Endpoints

MODES = ("single-master", "multi-master")


def add_options(parser: pytest.Parser) -> None:
    group = parser.getgroup("borealis")
    mode_help, stale_help = "The cluster's mode", "Hold the reader at the start of every test"
    group.addoption("--borealis-mode", choices=MODES, help=mode_help)
    group.addoption("--borealis-stale-reader", action="store_true", help=stale_help)
    parser.addini("borealis_mode", f"{mode_help}: {' or '.join(MODES)}")
    parser.addini("borealis_stale_reader", stale_help, type="bool")
    parser.addini("borealis_manifest", "An AuroraCluster manifest, for parameters and accounts")
    parser.addini("borealis_init", "SQL files that create the schema", type="args")
    parser.addini("borealis_setup", "A shell command that migrates $DATABASE_URL")
    parser.addini("borealis_migration_files", "The files that the migrations read, to cache their result", type="args")
    parser.addini("borealis_env", "NAME=VALUE lines to set before conftest.py is imported", type="linelist")
    parser.addini("borealis_django", "Use Borealis as pytest-django's database", type="bool")


@dataclass(frozen=True)
class Settings:
    root: Path
    mode: str
    has_stale_reader: bool
    uses_django: bool
    # At most one.
    manifests: list[Path]
    init_files: list[Path]
    setup: str
    migration_files: list[Path]
    variables: dict[str, str]

    @classmethod
    def parse(cls, config: pytest.Config, options: argparse.Namespace) -> Self:
        root = config.inipath.parent if config.inipath else config.rootpath
        mode = options.borealis_mode or config.getini("borealis_mode")
        if mode and mode not in MODES:
            raise pytest.UsageError(f"borealis_mode is {mode!r}; use {' or '.join(MODES)}")
        has_stale_reader = options.borealis_stale_reader or parse_flag(config, "borealis_stale_reader")
        if has_stale_reader and mode == "multi-master":
            raise pytest.UsageError("a stale reader needs single-master mode, because only that mode has replicas")
        manifest = config.getini("borealis_manifest")
        if manifest and not (root / manifest).is_file():
            raise pytest.UsageError(f"borealis_manifest: {root / manifest} is not a file")
        return cls(
            root=root,
            mode=mode,
            has_stale_reader=has_stale_reader,
            uses_django=parse_flag(config, "borealis_django"),
            manifests=[root / manifest] if manifest else [],
            init_files=find_files(config, root, "borealis_init"),
            setup=config.getini("borealis_setup"),
            migration_files=find_files(config, root, "borealis_migration_files"),
            variables=dict(map(parse_variable, config.getini("borealis_env"))),
        )

    def cluster_options(self) -> list[str]:
        return [f"--file={file}" for file in self.manifests] + ([f"--mode={self.mode}"] if self.mode else [])

    def environment(self, endpoints: Endpoints) -> dict[str, str]:
        return {name: endpoints.format(template) for name, template in self.variables.items()}


def parse_flag(config: pytest.Config, option: str) -> bool:
    try:
        return bool(config.getini(option))
    except (ValueError, pytest.UsageError) as error:
        raise pytest.UsageError(f"{option}: {error}; use true or false") from None


def find_files(config: pytest.Config, root: Path, option: str) -> list[Path]:
    """Expands each pattern in the order of the names. A directory stands for all files in it."""
    files = []
    for pattern in map(Path, config.getini(option)):
        base, relative = (
            (Path(pattern.anchor), pattern.relative_to(pattern.anchor)) if pattern.anchor else (root, pattern)
        )
        matches = base.glob(str(relative)) if relative.parts else [base]
        paths = (path for match in matches for path in (match, *match.rglob("*")))
        found = sorted({path for path in paths if path.is_file() and "__pycache__" not in path.parts})
        if not found:
            raise pytest.UsageError(f"{option}: no file matches {root / pattern}")
        files += found
    return files


def parse_variable(line: str) -> tuple[str, str]:
    name, separator, template = (part.strip() for part in line.partition("="))
    fields = ("host", "port", "reader_port", "user", "password", "database")
    try:
        template.format(**dict.fromkeys(fields, ""))
        is_valid = bool(name and separator)
    except AttributeError, LookupError, ValueError:
        is_valid = False
    if not is_valid:
        placeholders = ", ".join(f"{{{field}}}" for field in fields)
        raise pytest.UsageError(f"borealis_env has {line!r}; use NAME=VALUE, where VALUE may contain {placeholders}")
    return name, template
