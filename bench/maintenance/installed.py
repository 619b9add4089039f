"""The subjects that run as an installed member, which tests/fixtures/installed.py defines."""
import importlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from types import ModuleType

from .settings import Program

SUBJECTS = ("installed", "unfiltered")  # the second has the same settings, but no filter
BACKUP_COPIES = 3  # the disk space that is set aside for a member's backups and archived log


def definition(build: Path) -> ModuleType:
    """The fixtures choose their build when they are first imported."""
    if "fixtures.installed" not in sys.modules:
        os.environ["PINTLE_BINARY_DIR"] = str(build)
        sys.path.append(str(Path(__file__).resolve().parents[2] / "tests"))
    return importlib.import_module("fixtures.installed")


def program_of(subject: str, build: Path) -> Program:
    prefix = definition(build).under_filter() if subject == "installed" else []
    return Program(subject, [*prefix, str(build / "bin/pintle")], is_pintle=True,
                   is_this_build=True, has_settings_of_up=True)


def with_settings(build: Path, data: Path, flags: Sequence[str]) -> list[str]:
    """The words to put before a member that has these flags."""
    variables = definition(build).variables(data, flags)
    return ["env", *(f"{name}={value}" for name, value in variables.items())]
