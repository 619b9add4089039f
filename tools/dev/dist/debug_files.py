"""A released program keeps its functions' names. Its tables of lines go into a separate file."""
from pathlib import Path

from dev.dist.workspace import AMD64, Architecture, run


def extract(program: Path, target: Path, architecture: Architecture = AMD64) -> None:
    run(architecture.tool("objcopy"), "--only-keep-debug", "--compress-debug-sections", program,
        target)
    target.chmod(0o644)


def strip(program: Path, architecture: Architecture = AMD64) -> None:
    run(architecture.tool("strip"), "--strip-debug", program)
