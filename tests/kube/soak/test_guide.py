"""The commands of the guide in docs/kubernetes, as its pages have them.

test_journey.py runs those for several hosts, and test_images.py those of images.md.
"""
import json
import pathlib
import re
import subprocess
import textwrap

from rigs import lan
from fixtures.bucket import KEY_ID, SECRET, S3Server, age_keygen
from rigs.harness import ROOT, upstream, wait_for
from rigs.machines import SUBNETS
from rigs.workloads import WEB_SERVER

ROUTER = f"{SUBNETS['lan']}.254"
BUCKET = "s3://acme-backups/prod?region=eu-west-1"
ENCRYPTION = {
    "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
    "resources": [{"resources": ["secrets"], "providers": [
        {"secretbox": {"keys": [{"name": "mine", "secret": "A" * 43 + "="}]}}]}]}


def block(page: str, heading: str, index: int) -> str:
    """A block of shell commands between that heading and the next one."""
    text = pathlib.Path(ROOT, f"docs/kubernetes/{page}.md").read_text("utf-8")
    current, blocks = None, []
    for title, kind, code in re.findall(r"(?ms)^#+ ([^\n]+)$|^ *```(\w*)\n(.*?)^ *```$", text):
        current = title or current
        if current == heading and kind == "sh":
            blocks.append(textwrap.dedent(code))
    return blocks[index]


def follow(host: lan.Host, page: str, heading: str, index: int = 0,
           replace: dict[str, str] | None = None, status: int = 0) -> str:
    """Runs a block up to its first failure. `replace` has stand-ins for what a test cannot have."""
    script = block(page, heading, index)
    for old, new in (replace or {}).items():
        assert old in script, f"{heading!r} no longer has {old!r}"
        script = script.replace(old, new)
    return host.sh(f"""set -e; export HOME={host.home} KUBECONFIG={lan.HOME}/admin.kubeconfig
        ln -sf {upstream("kubectl")} bin/kubectl
        sudo() {{ "$@"; }}\n{script}""", status)


class Guide(lan.TestCase):

    def assert_is_well_without_root(self, host: lan.Host) -> None:
        host.await_health()
        self.assertNotIn("runs as root", host.kube("status"))

    def test_a_first_cluster_serves_a_workload_and_a_team(self) -> None:
        a, = self.cluster("a", pods=True)
        self.assertRegex(follow(a, "clusters", "Use kubectl"), r"\na +Ready ")
        pathlib.Path(a.home, "web").write_text(WEB_SERVER, "utf-8")
        follow(a, "clusters", "Use kubectl", 1,
               {"--image nginx": '--image busybox:1.37 -- sh -c "$(cat web)"'})
        wait_for(lambda: a.address in a.kubectl("get service web"), "the Service's address")

        follow(a, "clusters", "From a laptop")
        laptop = self.host("laptop")
        laptop.sh(f"cp {a.home}/ann.kubeconfig .")
        self.assertRegex(follow(laptop, "clusters", "From a laptop", 1), r"\na +Ready ")

        follow(a, "people", "Invite a team")
        self.assertEqual(follow(a, "people", "Invite a team", 1, status=1).split(), ["yes", "no"])
        rows = json.loads(a.sh("pintle-kube credentials -o json"))
        ann, = (row["id"] for row in rows if row.get("user") == "ann")
        follow(a, "people", "Revoke access", replace={"k3x9w2m7qa": ann})
        for name, status in ("ann", 1), ("kim", 1), ("lee", 0):
            line = f"bin/kubectl --cache-dir=cache --kubeconfig={name}.kubeconfig get pods"
            wait_for(lambda line=line, status=status: a.run(line).returncode == status, name)

        image = {"image: nginx": "image: 'busybox:1.37', command: [sleep, '9999']"}
        self.assertRegex(follow(a, "storage", "Give a pod a volume", replace=image),
                         r"\npages +Bound ")
        self.assertIn("No faults.", follow(a, "monitor", "Without installing anything"))
        self.assertIn('resource="clusterroles', follow(a, "troubleshoot", "A full store"))

    def test_a_server_is_secured_and_its_backup_is_rehearsed(self) -> None:
        a, = self.cluster("a")
        follow(a, "securing", "Keep an audit log")
        a.write("audited")
        a.sh(f"grep audited {lan.HOME}/logs/audit.log")
        a.sh(f"umask 077; echo '{json.dumps(ENCRYPTION)}' >{lan.HOME}/my-encryption.yaml")
        follow(a, "securing", "Encryption at rest")
        follow(a, "troubleshoot", "A full store", 1)
        self.assert_is_well_without_root(a)

        a.kubectl("create deployment web --image nginx")
        self.assertIn("Saved ", follow(a, "backup-restore", "Back up to a file"))
        spare = self.host("spare")
        spare.sh(f"cp {a.home}/cluster.backup .")
        self.assertRegex(follow(spare, "backup-restore", "Rehearse a restore"), r"\ndefault +web ")

    def test_a_new_host_restores_from_the_bucket(self) -> None:
        s3 = self.enterContext(S3Server())
        subprocess.run(["sh", "-ec", f"""sysctl -qw net.ipv4.conf.lan.route_localnet=1
            echo 'table ip bucket {{ chain in {{ type nat hook prerouting priority 0
                tcp dport {s3.port} dnat to 127.0.0.1; }}; }}' | nft -f -"""], check=True)
        url = s3.url("guide").replace("127.0.0.1", ROUTER)
        identity, recipient = age_keygen(self.folder)
        a, = self.cluster("a")
        a.write("kept")
        follow(a, "backup-restore", "Back up to a bucket", 0, {
            BUCKET: url, "age1...": recipient,
            "key_id = ...": f"key_id = {KEY_ID}", "access_key = ...": f"access_key = {SECRET}"})
        wait_for(lambda: any(".db." in name for name in s3.names("guide")), "an upload")
        self.assert_is_well_without_root(a)
        a.sh(f"cp {lan.HOME}/s3-credentials {self.folder}")
        a.power_off()

        b = self.host("b", 1, pods=True)
        b.sh(f"install -D -m 600 {self.folder}/s3-credentials {lan.HOME}/s3-credentials")
        follow(b, "backup-restore", "Restore from a bucket", replace={
            BUCKET: url, "backup.key": identity})
        self.assertTrue(b.has("kept"))
        b.await_health()


if __name__ == "__main__":
    lan.main(pods=True)
