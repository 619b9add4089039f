"""What each way of building gives: the version, the hardening, and errors for warnings."""
import ctypes
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness import BINARY_DIR, ROOT, Server
import releases

PROGRAMS = ("pintle", "pintlectl", "pintleutl", "pintle-bench", "pintle-kube", "pintle-node")
HARDENING = {"-fPIE", "-fstack-protector-strong", "-fstack-clash-protection", "-D_FORTIFY_SOURCE=3"}
SERIES = re.search(r"^project\(pintle VERSION (\d+\.\d+)\.0 ",
                   Path(ROOT, "CMakeLists.txt").read_text(), re.M)[1]


def run(*command, **options):
    return subprocess.check_output(command, text=True, **options)


def commit_in(source):
    return Path(source).read_text().split('"')[1]


def is_older(first, second):
    """For apt, and for `up`, which uses strverscmp."""
    return (subprocess.run(["dpkg", "--compare-versions", first, "lt", second]).returncode == 0
            and ctypes.CDLL(None).strverscmp(first.encode(), second.encode()) < 0)


class Programs(unittest.TestCase):
    commit = commit_in(f"{BINARY_DIR}/generated/commit.c")

    def test_each_names_its_release_and_commit(self):
        for program in PROGRAMS:
            said = run(f"{BINARY_DIR}/bin/{program}", "--version")
            self.assertIn(self.commit, said, program)
            self.assertRegex(said, rf"[Pp]intle {re.escape(SERIES)}\.\d+", program)

    def test_clients_of_etcd_get_the_version_of_etcd(self):
        server = Server().start()
        self.addCleanup(server.close)
        self.assertEqual(server.call("maintenance/status")["version"], "3.7.1")
        self.assertEqual(json.loads(server.fetch("/version"))["etcdserver"], "3.7.1")

    def test_a_component_prints_only_the_line_that_kubeadm_parses(self):
        said = run("kubelet", "--version", executable=f"{BINARY_DIR}/bin/pintle-node")
        self.assertRegex(said, r"\AKubernetes v1\.\d+\.\d+\+pintle\.[\d.]+\n\Z")

    def test_the_server_logs_its_commit(self):
        server = Server().start()
        self.addCleanup(server.close)
        self.assertIn(f'"git-sha":"{self.commit}"', server.log_text())

    def test_the_table_of_library_calls_is_read_only(self):
        for program in PROGRAMS:
            headers = run("readelf", "--dynamic", "--segments", f"{BINARY_DIR}/bin/{program}")
            self.assertIn("BIND_NOW", headers, program)
            self.assertIn("GNU_RELRO", headers, program)


class Scripts(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def flags(self, *options, source="int a;\n", **variables):
        """Those of a small project that includes cmake/flags.cmake."""
        (self.work / "a.c").write_text(source)
        (self.work / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 3.25)
            project(a C)
            include("{ROOT}/cmake/flags.cmake")
            add_executable(a a.c)
            target_compile_options(a PRIVATE ${{PINTLE_WARNINGS}})""")
        shutil.copy(f"{ROOT}/CMakePresets.json", self.work)
        run("cmake", "--fresh", "-G", "Ninja", "-B", "build", "-DCMAKE_EXPORT_COMPILE_COMMANDS=ON",
            *options, cwd=self.work, env={"PATH": os.environ["PATH"], **variables},
            stderr=subprocess.STDOUT)
        entry, = json.loads((self.work / "build/compile_commands.json").read_text())
        return set(entry["command"].split())

    def test_a_plain_build_is_optimised_and_hardened(self):
        flags = self.flags()
        self.assertLessEqual({"-O2", *HARDENING}, flags)
        self.assertNotIn("-Werror", flags)

    def test_a_packager_keeps_the_own_flags(self):
        flags = self.flags("-DCMAKE_BUILD_TYPE=None", "-DCMAKE_C_FLAGS=-Os -D_FORTIFY_SOURCE=2")
        self.assertEqual(flags & {"-O2", *HARDENING}, HARDENING - {"-D_FORTIFY_SOURCE=3"})

    def test_a_preset_makes_warnings_errors(self):
        self.assertLessEqual({"-Werror", *HARDENING}, self.flags("--preset", "release"))

    def test_a_program_with_sanitizers_loads_if_its_code_nearly_fills_a_page(self):
        self.flags("--preset", "debug", source=r"""
            __asm__(".pushsection last,\"ax\"; .balign 4096; .skip 4095; .popsection");
            static _Thread_local char zero;
            int main(void) { return zero++; }
            """)
        run("cmake", "--build", self.work / "build")
        run(self.work / "build/a")

    def test_sanitizers_that_cannot_start_are_reported_before_the_build(self):
        with self.assertRaises(subprocess.CalledProcessError) as caught:
            self.flags("--preset", "debug", ASAN_OPTIONS="suppressions=missing")
        self.assertIn("An empty program fails with the sanitizers", caught.exception.output)

    def test_the_commit_of_a_clone_and_of_an_archive(self):
        def commit_of(tree):
            run("cmake", f"-DSOURCE_DIR={tree}", f"-DOUTPUT={output}", "-P",
                tree / "cmake/commit.cmake")
            return commit_in(output)

        def git(*words):
            return run("git", "-c", "user.name=a", "-c", "user.email=a@example.com", *words,
                       cwd=clone, env={"PATH": os.environ["PATH"]}).strip()

        clone, output = self.work / "clone", self.work / "commit.c"
        (clone / "cmake").mkdir(parents=True)
        for name in "cmake/commit.cmake", ".gitattributes", "CMakeLists.txt":
            shutil.copy(f"{ROOT}/{name}", clone / name)
        self.assertEqual(commit_of(clone), "unknown")
        git("init", "-q")
        git("add", ".")
        git("commit", "-qm", "first")
        head = git("rev-parse", "--short", "HEAD")
        self.assertEqual(commit_of(clone), head)
        os.utime(output, (0, 0))
        git("archive", "--prefix=archive/", "-o", "archive.tar", "HEAD")
        run("tar", "xmf", "archive.tar", cwd=clone)
        git("tag", "v9")
        self.assertEqual(commit_of(clone / "archive"), head)
        self.assertEqual(output.stat().st_mtime, 0, "the same commit compiles nothing")
        (clone / ".gitattributes").write_text("")
        self.assertEqual(commit_of(clone), "v9-dirty")

    def test_the_version_rises_with_each_commit(self):
        def version_of(tree):
            run("cmake", f"-DSOURCE_DIR={tree}", f"-DOUTPUT={self.work}/commit.c", "-P",
                tree / "cmake/commit.cmake", env={**os.environ, "TZ": "Asia/Tokyo"})
            return (self.work / "version").read_text()

        def git(*words, date=""):
            run("git", "-c", "user.name=a", "-c", "user.email=a@example.com", *words, cwd=clone,
                env={"PATH": os.environ["PATH"], "GIT_COMMITTER_DATE": date})

        clone = self.work / "clone"
        (clone / "cmake").mkdir(parents=True)
        for name in "cmake/commit.cmake", ".gitattributes", "CMakeLists.txt":
            shutil.copy(f"{ROOT}/{name}", clone / name)
        versions = [version_of(clone)]
        git("init", "-q")
        git("add", ".")
        for date in (*["2030-01-02T09:59:59Z"] * 3, "2030-01-02T05:00:00-05:00",
                     "2030-01-03T00:00:01Z"):
            git("commit", "-q", "--allow-empty", "-m", "next", date=date)
            versions.append(version_of(clone))
        self.assertEqual(versions, [f"{SERIES}.{suffix}" for suffix in (
            "0", "20300102.095959", "20300102.095959.1", "20300102.095959.2", "20300102.100000",
            "20300103.000001")])
        for pair in zip(versions, versions[1:]):
            self.assertTrue(is_older(*pair), pair)
        self.assertTrue(is_older(releases.LAST.version, versions[0]))  # even without a commit
        git("clone", "-q", "--depth=1", f"file://{clone}", "shallow")
        git("archive", "--prefix=archive/", "-o", "archive.tar", "HEAD")
        run("tar", "xmf", "archive.tar", cwd=clone)
        for tree in "shallow", "archive":
            self.assertEqual(version_of(clone / tree), versions[-1], tree)
        git("tag", "v9")
        self.assertEqual(version_of(clone), versions[-1])
        project = clone / "CMakeLists.txt"
        project.write_text(project.read_text().replace(f"VERSION {SERIES}.0 ", "VERSION 90.10.0 "))
        self.assertEqual(version_of(clone), "90.10.20300103.000001")

    def test_the_table_of_releases_ends_with_the_series_before_this_one(self):
        numbers = [tuple(map(int, number.split(".")))
                   for number in (*releases.since("0.1"), SERIES)]
        for (major, minor), following in zip(numbers, numbers[1:]):
            self.assertIn(following, [(major, minor + 1), (major + 1, 0)])

    def test_the_build_names_all_that_is_missing(self):
        done = subprocess.run(["cmake", "-S", ROOT, "-B", self.work, "-G", "Ninja"], text=True,
                              env={**os.environ, "PKG_CONFIG_LIBDIR": self.work},
                              capture_output=True)
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"(?s)files of libuv.*files of libmnl.*tools/setup build")
        self.assertNotIn("cmocka", done.stderr)

    def test_setup_names_the_packages_where_there_is_no_apt(self):
        for name in "bash", "dirname", "grep":
            (self.work / name).symlink_to(shutil.which(name))
        (self.work / "dnf").symlink_to(shutil.which("false"))

        def setup(*groups):
            return subprocess.run([f"{ROOT}/tools/setup", *groups], env={"PATH": self.work},
                                  text=True, capture_output=True)

        done = setup("build", "demo")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stderr, r"(?s)cmake.*dnf install gcc .*etcdctl.*dnf install etcd\n")
        (self.work / "etcdctl").symlink_to(shutil.which("true"))
        self.assertEqual(setup("demo").returncode, 0)
        self.assertRegex(setup().stderr, r"Missing: cmocka.*\n.*dnf install libcmocka-devel ")


if __name__ == "__main__":
    unittest.main()
