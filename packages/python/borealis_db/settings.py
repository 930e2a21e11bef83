"""The plugin's options, on the command line and in pytest's configuration file."""

import importlib.metadata
import re
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Self

import pytest

if TYPE_CHECKING:
    import argparse

MODES = ("single-master", "multi-master")
READERS = ("fresh", "live", "stale")
PROJECT_FILE = "borealis.toml"
FIRST_DJANGO_WITHOUT_MYSQL_8_0 = (6, 1)


def add_options(parser: pytest.Parser) -> None:
    group = parser.getgroup("borealis")
    mode_help, reader_help, stale_help = "The cluster's mode", "What the reader shows", "Use a stale reader"
    group.addoption("--borealis-mode", choices=MODES, help=mode_help)
    group.addoption("--borealis-reader", choices=READERS, help=reader_help)
    group.addoption(
        "--borealis-stale-reader", action="store_const", const="stale", dest="borealis_reader", help=stale_help
    )
    parser.addini("borealis_mode", f"{mode_help}: {' or '.join(MODES)}")
    parser.addini("borealis_reader", f"{reader_help}: {', '.join(READERS)}")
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
    reader: str
    uses_django: bool
    # At most one of each.
    project_files: list[Path]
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
        reader = "stale" if parse_flag(config, "borealis_stale_reader") else config.getini("borealis_reader")
        reader = options.borealis_reader or reader
        if reader and reader not in READERS:
            raise pytest.UsageError(f"borealis_reader is {reader!r}; use {', '.join(READERS)}")
        if reader == "stale" and mode == "multi-master":
            raise pytest.UsageError("a stale reader needs single-master mode, because only that mode has replicas")
        manifest = config.getini("borealis_manifest")
        if manifest and not (root / manifest).is_file():
            raise pytest.UsageError(f"borealis_manifest: {root / manifest} is not a file")
        return cls(
            root=root,
            mode=mode,
            reader=reader,
            uses_django=parse_flag(config, "borealis_django"),
            project_files=[root / PROJECT_FILE] if (root / PROJECT_FILE).exists() else [],
            manifests=[root / manifest] if manifest else [],
            init_files=find_files(config, root, "borealis_init"),
            setup=config.getini("borealis_setup"),
            migration_files=find_files(config, root, "borealis_migration_files"),
            variables=dict(map(parse_variable, config.getini("borealis_env"))),
        )

    def schema_options(self) -> list[str]:
        """The options of `playground run` that can change the result of a migration, apart from its files."""
        options = [f"--env={name}={template}" for name, template in self.variables.items()]
        if self.mode:
            options.append(f"--mode={self.mode}")
        if self.uses_django and not self.manifests and django_version() >= FIRST_DJANGO_WITHOUT_MYSQL_8_0:
            options.append("--engine-version=8.4")
        return options

    def cluster_options(self) -> list[str]:
        return [f"--file={file}" for file in self.manifests] + self.schema_options()


def django_version() -> tuple[int, ...]:
    with suppress(importlib.metadata.PackageNotFoundError):
        return tuple(map(int, re.findall(r"\d+", importlib.metadata.version("django"))[:2]))
    return ()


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
    fields = ("host", "port", "reader_port", "user", "password", "database", "socket")
    try:
        template.format(**dict.fromkeys(fields, ""))
        is_valid = bool(name and separator)
    except AttributeError, LookupError, ValueError:
        is_valid = False
    if not is_valid:
        placeholders = ", ".join(f"{{{field}}}" for field in fields)
        raise pytest.UsageError(f"borealis_env has {line!r}; use NAME=VALUE, where VALUE may contain {placeholders}")
    return name, template
