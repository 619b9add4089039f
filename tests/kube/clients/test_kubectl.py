"""kubectl and Helm run the commands in clients/*.txt, and print what those files expect."""
import os
import re
import shutil
import subprocess
import unittest

from rigs.harness import HERE, PATIENCE_S, ROOT, Plane, upstream

STEP = re.compile(r"^(\$|!|new\$) (.*)\n((?:  .*\n)*)", re.M)


class Commands(unittest.TestCase):
    def check(self, result, fails, patterns):
        self.assertEqual(result.returncode, int(fails), result.stdout)
        unread = (" ".join(line.split()) for line in result.stdout.splitlines())
        for pattern in map(str.strip, patterns.splitlines()):
            if not any(re.match(pattern, line) for line in unread):
                self.fail(f"no line matches {pattern!r}:\n{result.stdout}")

    def play(self, script, programs, old=False):
        with open(f"{HERE}/clients/{script}", encoding="utf-8") as file:
            steps = [step for step in STEP.findall(file.read()) if not (old and step[0] == "new$")]
        self.assertTrue(steps)
        with Plane() as plane:
            home = shutil.copytree(f"{HERE}/clients", f"{plane.dir}/home")
            shutil.copy(f"{ROOT}/tests/interop/kube/greeting.yaml", home)
            for name, path in programs.items():
                os.symlink(os.path.abspath(path), f"{home}/{name}")
            # A lazier garbage collector shortens the start of Go programs.
            env = {"HOME": home, "PATH": f"{home}:{os.defpath}", "KUBECONFIG": plane.kubeconfig,
                   "GOGC": "800"}
            for mark, command, patterns in steps:
                result = subprocess.run(
                    command, shell=True, cwd=home, env=env, timeout=PATIENCE_S, encoding="utf-8",
                    stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
                with self.subTest(command):
                    self.check(result, mark == "!", patterns)

    def test_debians_kubectl(self):
        self.play("kubectl.txt", {"kubectl": upstream("kubectl-debian")}, old=True)

    def test_a_current_kubectl(self):
        self.play("kubectl.txt", {"kubectl": upstream("kubectl")})

    def test_helm(self):
        self.play("helm.txt", {"kubectl": upstream("kubectl"), "helm": upstream("helm")})


if __name__ == "__main__":
    unittest.main(verbosity=2)
