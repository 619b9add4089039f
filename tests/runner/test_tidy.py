"""tools/tidy finds planted paths of fields, uncalled functions, and calls that may hang a loop."""
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))
from dev import kernel_files, loop_paths, uncalled  # noqa: E402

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
    def test_exactly_the_wrong_paths_and_links_are_reported(self):
        copy = Path(self.enterContext(tempfile.TemporaryDirectory()))
        folders = "api base cluster cmake controllers engine node raft recovery tools wal"
        for folder in folders.split():
            shutil.copytree(ROOT / folder, copy / folder)
        (copy / "CMakeLists.txt").write_text((ROOT / "CMakeLists.txt").read_text().replace(
            "DIR recovery/backup DEPS", "DIR recovery/backup DEPS pintle_cli"))
        (copy / "cmake/kube.cmake").write_text((ROOT / "cmake/kube.cmake").read_text().replace(
            "controllers/scheduler DEPS", "controllers/scheduler DEPS pintle_engine").replace(
            "SUBDIRS plugins\n  DEPS", "SUBDIRS plugins\n  DEPS pintle_scheduler"))
        body = "".join(f"    {call};\n" for call in [*RIGHT, *WRONG.values()])
        append(copy / CONTROLLER, f"{HELPER}\nvoid planted(const struct val *v)\n{{\n{body}}}\n")
        append(copy / "controllers/frame/meta.h",
               "int new_reader(const struct val *object, const char *path);\n")
        append(copy / "tools/dev/field_paths.txt", f"{CONTROLLER} excepted  # a private record\n")

        done = subprocess.run([sys.executable, copy / "tools/tidy"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertCountEqual(re.findall(r"(\w+) must not link (\w+)", done.stdout),
                              [("backup", "cli"), ("scheduler", "engine"), ("kube_dns", "engine")])
        reported = re.findall(r'^(\S+):(\d+): no type has the path "(.*?)"', done.stdout, re.M)
        self.assertCountEqual([path for _, _, path in reported], WRONG)
        for file, line, path in reported:
            self.assertIn(WRONG[path], (copy / file).read_text().splitlines()[int(line) - 1])


class Loop(unittest.TestCase):
    def test_the_lenient_reader_gets_only_the_kernels_files(self):
        for code, is_allowed in [
                ('file_read_kernel(a, "/proc/stat");', True),
                ('file_read_kernel(a, str_printf(a, "/sys/block/%s/size", name));', True),
                ('#define TOP "/sys/fs/cgroup"\nfile_read_kernel(a, TOP "/cgroup.procs");', True),
                ('char *p = v6 ? "/proc/a" : "/proc/b"; file_read_kernel(a, p);', True),
                ('char *p = v6 ? "/proc/a" : "/etc/b"; file_read_kernel(a, p);', False),
                ('file_read_kernel(a, "/etc/hosts");', False),
                ('file_read_kernel(a, "/process");', False),
                ('file_read_kernel(a, path_join(a, root, "/proc/stat"));', False),
                ('char *p = "/proc/a";\n}\nfile_read_kernel(a, p);', False),
                ("host_aside(task, a, file_read_kernel, path);", False)]:
            with self.subTest(code):
                self.assertEqual(not list(kernel_files.problems({"a.c": code})), is_allowed)

    def test_a_path_is_used_beside_the_loop_or_with_a_reason(self):
        aside, hangs = "host_offload(task, work, 0);", ["look:stat"]
        for claim, body, listed, expected in [
                ("on a thread", aside, "", []),
                ("on the loop", "work();", "", hangs),
                ("on both", f"{aside} look();", "", hangs),
                ("also a callback", f"{aside} task_start(pool, work);", "", hangs),
                ("also in a table", f"{aside}\n}}\nfn *all[] = {{work", "", hangs),
                ("the kernel's file", f'{aside} file_read_kernel(a, "/proc/stat");', "", []),
                ("listed", "work();", "a.c look:stat # why", []),
                ("without a reason", "work();", "a.c look:stat", ["a.c"]),
                ("listed in vain", aside, "a.c look:stat # why", hangs),
                ("a whole file", "work();", "*.c * # why", []),
                ("one that knows pods", "work(node_pod_dir());", "*.c * # why", ["*", *hangs])]:
            functions = {"look": "stat(path, &status);", "work": "look();", "run": body}
            code = {loop_paths.FOLDER + "a.c": "".join(
                f"static void {name}(void)\n{{\n{text}\n}}\n" for name, text in functions.items())}
            found = loop_paths.problems(code, code, listed)
            self.assertEqual([text.split()[0] for _, _, text in found], expected, claim)


class Calls(unittest.TestCase):
    NAMES = "imported inlined dead tested listed unexplained".split()
    CODE = {
        "a.h": "".join(f"int {name}(void);\n" for name in NAMES),
        "a.c": "".join(f"int {name}(void) {{ return 0; }}\n" for name in NAMES[1:])
               + "int imported(void) { return inlined(); }\n",
        "main.c": "#define CALL(a, b) a##b()\nint main(void) { return CALL(imp, orted); }\n",
        "tests/test_a.c": "int main(void) { return tested() + listed(); }\n",
    }

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for folder in "tests", "tools/dev":
            (self.root / folder).mkdir(parents=True)
        (self.root / uncalled.LIST).write_text(
            "# heading\nlisted  # a reason\nunexplained\ninlined gone  # outdated\n")
        commands = []
        for path, text in self.CODE.items():
            (self.root / path).write_text(text)
            if path.endswith(".c"):
                command = f"cc -O2 -include a.h -o {path}.o -c {path}"
                subprocess.run(command.split(), cwd=self.root, check=True)
                commands.append({"directory": str(self.root), "command": command,
                                 "file": str(self.root / path)})
        (self.root / "compile_commands.json").write_text(json.dumps(commands))

    def problems(self):
        return list(uncalled.problems(str(self.root), str(self.root), self.CODE))

    def test_exactly_the_uncalled_functions_and_wrong_exceptions_are_reported(self):
        self.assertCountEqual(self.problems(), [
            ("a.c", 2, "nothing calls dead"),
            ("a.c", 3, f"only tests call tested: move it there, or list it in {uncalled.LIST}"),
            (uncalled.LIST, 3, "unexplained needs a reason"),
            (uncalled.LIST, 4, "inlined is called by a program, or is gone"),
            (uncalled.LIST, 4, "gone is called by a program, or is gone")])

    def test_a_missing_object_is_no_success(self):
        (self.root / "main.c.o").unlink()
        self.assertEqual(self.problems(),
                         [("main.c", 1, f"not built in {self.root}, so calls cannot be checked")])


if __name__ == "__main__":
    unittest.main()
