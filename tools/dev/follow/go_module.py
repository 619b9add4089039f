"""A Go module that requires one release of Kubernetes, so that its packages can be built."""
import json
import os
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
RELEASE = (ROOT / "api/kube/schema/release.txt").read_text(encoding="utf-8").strip()


def run_go(folder: str, *words: str, **env: str) -> str:
    return subprocess.run(["go", *words], cwd=folder, env={**os.environ, "CGO_ENABLED": "0", **env},
                          check=True, text=True, stdout=subprocess.PIPE).stdout


def stamp(release: str) -> str:
    """The flag of `go build` with which programs know their release, and so their gates."""
    parts = zip(("Version", "Major", "Minor"), (f"v{release}", *release.split(".")))
    return "-ldflags=-s -w" + "".join(
        f" -X k8s.io/component-base/version.git{name}={value}" for name, value in parts)


def requires(folder: str, release: str) -> bool:
    go_mod = Path(folder, "go.mod")
    return go_mod.exists() and f"k8s.io/kubernetes v{release}\n" in go_mod.read_text("utf-8")


def create(folder: str, release: str) -> Path:
    """Writes go.mod in `folder`, and returns the folder of the release's own module.

    Kubernetes requires its sibling modules at v0.0.0, so each is replaced by its release. Its other
    dependencies are pinned too: all programs in the module then share their compiled packages.
    """
    os.makedirs(folder, exist_ok=True)
    go_mod = Path(folder, "go.mod")
    go_mod.write_text("module judge\n", encoding="utf-8")
    module = json.loads(run_go(folder, "mod", "download", "-json", f"k8s.io/kubernetes@v{release}"))
    upstream = Path(module["GoMod"]).read_text(encoding="utf-8")
    lines = ["module judge", *re.findall(r"^go \d+\.\d+", upstream, re.M),
             f"require k8s.io/kubernetes v{release}"]
    for name, version in dict(re.findall(r"^\t(\S+) (v\S+)", upstream, re.M)).items():
        version = f"v0{release[1:]}" if version == "v0.0.0" else version
        lines.append(f"replace {name} => {name} {version}")
    go_mod.write_text("\n".join(lines) + "\n", encoding="utf-8")
    return Path(module["Dir"])
