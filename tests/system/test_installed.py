"""The fixtures' installed member is what `pintle up` starts, and runs under the unit's filter."""
import json
import pathlib
import unittest

import harness  # noqa: F401 (it puts the fixtures on the module path)

from fixtures import Cluster, b64, installed, wait_for
from fixtures.up import Hosts

WARNING = "allow mincore"


def effective_settings(log):
    line = next(json.loads(line) for line in log.splitlines() if '"effective settings"' in line)
    return {name: value for name, value in line.items() if name not in ("ts", "caller")}


def count_filters(pid="self"):
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(status.split("Seccomp_filters:")[1].split()[0])


class Installed(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.member, = self.cluster.found(1)
        self.member.installed = True

    def test_it_differs_from_a_member_of_up_only_in_tls_and_its_folder(self):
        host = self.enterContext(Hosts()).add("a")
        host.installed = True
        real = effective_settings(host.up().said())
        self.cluster.start()
        backups = pathlib.Path(f"{self.member.data_dir}-backups")
        self.assertEqual(effective_settings(self.member.said()),
                         real | {"client-tls": "off", "peer-tls": "off",
                                 "snapshot-dir": str(backups)})
        self.member.call("kv/put", key=b64("key"))
        wait_for(lambda: any(path.is_file() for path in backups.rglob("*")), "a backup")
        for process in host.process, self.member.process:
            self.assertEqual(count_filters(process.pid), count_filters() + 1)
            self.assertNotIn(WARNING, process.said())

    def test_a_flag_of_the_test_replaces_a_setting(self):
        self.member.launch("--quota-backend-bytes", "123456789").wait_ready()
        self.assertEqual(effective_settings(self.member.said())["quota-backend-bytes"], 123456789)

    def test_a_member_under_a_filter_without_mincore_serves_and_warns_once(self):
        unit = self.cluster.root / "pintle.service"
        unit.write_text(pathlib.Path(installed.UNIT).read_text().replace(" mincore\n", "\n"))
        self.member.installed = False
        self.member.launch(prefix=installed.under_filter(unit)).wait_ready()
        self.member.call("kv/put", key=b64("key"), value=b64("value"))
        self.member.defragment()  # the value is now read from the file
        self.assertEqual(self.member.call("kv/range", key=b64("key"))["kvs"][0]["value"],
                         b64("value"))
        self.assertEqual(self.member.said().count(WARNING), 1)


if __name__ == "__main__":
    unittest.main()
