"""tools/tidy finds paths of fields that are planted in a copy of the tree."""
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
CONTROLLER = "controllers/manager/workload/replica_set.c"
RIGHT = [
    'val_int(v, "spec.replicas")',
    'val_str(v, "metadata.labels.app")',
    'val_has(v, "spec.template.spec.hostNetwork")',
    'val_has(v, "emptyDir.medium")',
    'CACHE_KEEP("spec.containers.name")',
    'val_has(v, "excepted")',
    'val_has(v, str_printf(a, "%s.computed", name))',
    '0 /* val_int(v, "commented") */',
]
WRONG = {
    "spec.replcas": 'val_int(v, "spec.replcas")',
    "metadata.replicas": 'val_int(v, "metadata.replicas")',
    "spec.replicas.value": 'val_int(v, "spec.replicas.value")',
    "spec.containers.name": 'val_str(v, "spec.containers.name")',
    "startTme": 'timestamp_at(val_at(v, "status"), "startTme")',
    "status.redy": 'val_set_int(a, f(v, ")"), is ? "status.ready" : "status." "redy", 1)',
    "spec.containers.nam": 'CACHE_KEEP("spec.nodeName", "spec.containers.nam")',
    "passedOn": 'helper(v, "passedOn")',
    "declared": 'new_reader(v, "declared")',
    "pod_sandbox_id": 'val_str(v, "pod_sandbox_id")',  # only the kubelet knows CRI
}
HELPER = """
static int64_t helper(const struct val *v, const char *field)
{
    return val_int(v, field);
}
"""


def append(path, text):
    with open(path, "a", encoding="utf-8") as file:
        file.write(text)


class Paths(unittest.TestCase):
    def test_exactly_the_wrong_paths_are_reported(self):
        copy = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in "api", "base", "cmake", "controllers", "engine", "raft", "tools", "wal":
            shutil.copytree(ROOT / folder, copy / folder)
        shutil.copy(ROOT / "CMakeLists.txt", copy)
        body = "".join(f"    {call};\n" for call in [*RIGHT, *WRONG.values()])
        append(copy / CONTROLLER, f"{HELPER}\nvoid planted(const struct val *v)\n{{\n{body}}}\n")
        append(copy / "controllers/frame/meta.h",
               "int new_reader(const struct val *object, const char *path);\n")
        append(copy / "tools/field_paths.txt", f"{CONTROLLER} excepted  # a private record\n")

        done = subprocess.run([sys.executable, copy / "tools/tidy"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done.stderr)
        reported = re.findall(r'^(\S+):(\d+): no type has the path "(.*?)"', done.stdout, re.M)
        self.assertCountEqual([path for _, _, path in reported], WRONG)
        for file, line, path in reported:
            self.assertIn(WRONG[path], (copy / file).read_text().splitlines()[int(line) - 1])


if __name__ == "__main__":
    unittest.main()
