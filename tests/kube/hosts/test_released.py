"""A data directory and a backup of each release with `up`. soak/test_upgrade.py runs programs."""
import base64
import json
import pathlib

from rigs import lan
from rigs.node_host import DEFAULT
import releases
from api.test_gates import keeps_max_unavailable
from hosts.test_settings import audits


class Released:
    """The cases for the sample of the release `number`."""

    def unpack(self, folder):
        """Returns its record."""
        lan.unpack_sample(self.number, folder)
        return json.loads(pathlib.Path(folder, "cluster.json").read_text("utf-8"))

    def assert_serves(self, host, before):
        self.assertEqual(host.get(f"{DEFAULT}/secrets/kept")["data"], {"key": "dmFsdWU="})
        record = json.loads(pathlib.Path(host.disk, "cluster.json").read_text("utf-8"))
        for key in "id", "founded", "domain", "features", "names", "podRanges", "serviceRanges":
            self.assertEqual(record[key], before[key])
        self.assertEqual(record.get("backupRetention"), before.get("backupRetention"))
        if self.number == "0.3":
            self.assertNotIn("files", record)  # settings are shared only on request
            self.assertNotIn("loopsFollowCores", record)
            self.assertFalse(keeps_max_unavailable(host.api))  # its gate is newer than the cluster
        else:
            for key in "foundedMinor", "loopsFollowCores":
                self.assertEqual(record[key], before[key])
            self.assertTrue(keeps_max_unavailable(host.api))
            self.assertTrue(audits(host))
        self.assertEqual(host.voters(), ["a"])
        store = pathlib.Path(host.disk, "store/member/snap/store.mdb")
        self.assertEqual(b"savings" in store.read_bytes(),  # the row of a compressed store
                         self.number in releases.since("0.7"))

    def test_its_directory_opens_with_its_flags(self):
        a = self.host("a")
        record = self.unpack(a.disk)
        flags = pathlib.Path(a.disk, "flags.yaml")
        before = flags.read_text("utf-8")
        a.kube("up")
        self.assert_serves(a, record)
        self.assertTrue(a.has("later"))
        self.assertEqual(flags.read_text("utf-8"), before)
        a.kube("up --node-flag=--max-pods=60 --feature-gates=MaxUnavailableStatefulSet=true")
        self.assertTrue(keeps_max_unavailable(a.api))
        self.assertIn("- --node-labels=rack=1,row=2\n", flags.read_text("utf-8"))

    def test_its_directory_opens_after_its_certificates_have_expired(self):
        a = self.host("a", ahead_s=20 * lan.YEAR_S)
        a.up_from_sample(self.number)
        self.assertEqual(a.get(f"{DEFAULT}/secrets/kept")["data"], {"key": "dmFsdWU="})
        self.assertIn(base64.b64encode(pathlib.Path(a.disk, "pki/admin.crt").read_bytes()),
                      pathlib.Path(a.disk, "admin.kubeconfig").read_bytes())
        a.sh(f"openssl verify -CAfile {lan.HOME}/authority/ca.crt {lan.HOME}/pki/admin.crt")

    def test_its_backup_is_restored_on_a_new_host(self):
        record = self.unpack(f"{self.folder}/old")
        a = self.host("a")
        a.kube(f"restore {self.folder}/old/old.backup")
        self.assert_serves(a, record)
        self.assertFalse(a.has("later"))


for number in releases.since("0.3"):
    name = f"Released_{number.replace('.', '_')}"
    globals()[name] = type(name, (Released, lan.TestCase), {"number": number})

if __name__ == "__main__":
    lan.main()
