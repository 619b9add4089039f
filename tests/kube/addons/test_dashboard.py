"""The dashboard Kubernetes Web View, with the credentials of a person who may only look."""
import os
import pathlib
import re
import urllib.request

import addon
import programs
from rigs.harness import Process, free_port, wait_for
from rigs.workloads import Pod, deployment

MODULES = programs.pip("kube-web-view==21.2.0", "markupsafe==2.0.1")  # for its old Jinja


class Dashboard(addon.TestCase):

    def test_its_pages_show_workloads_logs_and_usage(self):
        a, = self.default_cluster("")
        deployment(a, "web", 1)
        Pod(a, "talker", "echo said-$((6 * 7)); sleep 600").running()
        self.shell(a, """kubectl create clusterrole look --verb=get,list --resource='*.*'
            kubectl create clusterrolebinding look --clusterrole=look --user=guest""")
        kubeconfig, port = pathlib.Path(self.folder, "guest"), free_port()
        kubeconfig.write_text(a.sh("pintle-kube invite --user guest"), "utf-8")
        dashboard = Process(
            [programs.PYTHON, "-m", "kube_web", f"--port={port}", "--show-container-logs",
             f"--kubeconfig-path={kubeconfig}"], f"{self.folder}/dashboard.log",
            env=os.environ | {"PYTHONPATH": MODULES, "TMPDIR": self.folder})
        self.addCleanup(dashboard.kill)

        def page(path):
            dashboard.check_alive()
            with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}") as answer:
                return answer.read().decode()

        name = re.search(r"current-context: \"?([^\s\"]+)", kubeconfig.read_text("utf-8"))[1]
        cluster = f"/clusters/{name}"
        default = f"{cluster}/namespaces/default"
        wait_for(lambda: page("/health"), "the dashboard", despite=OSError)
        for path, pattern in {
            cluster: "kube-system",
            f"{cluster}/_resource-types": "StorageClass",
            f"{cluster}/nodes/a": "talker",
            f"{default}/pods": "(?s)talker.*Running",
            f"{default}/deployments/web": r"/pods/web-\w+-\w+",
            f"{default}/pods/talker": "Scheduled",
            f"{default}/pods/talker?view=yaml": "containerStatuses",
            f"{default}/pods/talker/logs": "said-42",
            "/search?q=talk&type=pods": "/pods/talker",
        }.items():
            with self.subTest(path):
                self.assertRegex(page(path), pattern)
        wait_for(lambda: re.search(r"[1-9][\d,]* MiB", page(f"{cluster}/nodes?join=metrics")),
                 "the node's memory", pause_max_s=2)


if __name__ == "__main__":
    addon.main()
