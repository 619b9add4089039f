#!/usr/bin/python3
"""Today's programs take over the hosts of `pintle up` that are in tests/system/released.

The certificates of a sample's member expire after a year, and it issues new ones at its start. Its
CAs last a hundred years. No test here depends on the dates of the application's certificate.
"""
import json
import pathlib
import re
import unittest

from case import Case

from fixtures import PINTLE, ROOT, Process  # isort: skip (case finds these)
from fixtures.up import clean_environment, run
import releases

SAMPLES = pathlib.Path(ROOT, "tests/system/released")


class Samples(Case):
    def unpack(self, number):
        """A host with the sample's files, and its description. The settings get this host's paths
        and ports."""
        host = self.hosts.add("a")
        run(["tar", "-xf", SAMPLES / f"{number}-up.tar.gz", "--no-same-owner", "-C", host.home])
        sample = json.loads((SAMPLES / f"{number}-up.json").read_text())
        own = dict(zip([sample["home"], *(f":{port}" for port in sample["ports"])],
                       [str(host.home), f":{host.port}", f":{host.peer_port}"]))
        settings = host.state_dir / "member.env"
        settings.write_text(re.sub("|".join(own), lambda old: own[old[0]], settings.read_text()))
        return host, sample

    def assert_serves(self, host, content, application):
        """The host has that content, and the CA that has signed the application's certificate."""
        self.assertEqual(host.content(), content)
        run(["openssl", "verify", "-no_check_time", "-CAfile", host.state_dir / "client-ca.crt",
             application / "cert.pem"])
        host.stop()

    def test_a_host_starts_as_a_service_and_by_up(self):
        for number in releases.since("0.7"):
            with self.subTest(number):
                host, sample = self.unpack(number)
                settings = re.findall(r"^(\w+)='(.*)'$",
                                      (host.state_dir / "member.env").read_text(), re.M)
                host.process = Process([PINTLE], host.log_path,
                                       env=clean_environment() | dict(settings))
                self.assert_serves(host.wait_ready(), sample["restores"][""], host.home / "shop")
                header = host.up().json("get", "any")["header"]
                self.assertEqual([header["cluster_id"], header["member_id"]],
                                 [int(digits, 16) for digits in sample["ids"]])
                self.assertIn("store.example", run(["openssl", "x509", "-text", "-in",
                                                    host.state_dir / "server.crt"]).stdout)
                self.assert_serves(host, sample["restores"][""], host.home / "shop")

    def test_a_host_restores_its_own_backups_to_each_point(self):
        for number in releases.since("0.7"):
            restores = self.unpack(number)[1]["restores"]
            self.assertEqual(len({content["pairs"] for content in restores.values()}), 2)
            for point, content in restores.items():
                with self.subTest(number, point=point):
                    host, _ = self.unpack(number)
                    host.launch("restore", *point.split(), "--apply").wait_ready()
                    self.assert_serves(host, content, host.home / "shop")

    def test_a_blank_host_restores_the_backups_with_the_invitation(self):
        for number in releases.since("0.7"):
            with self.subTest(number):
                (old, sample), blank = self.unpack(number), self.hosts.add("b")
                blank.launch("restore", old.backups, "--invitation", old.home / "invitation",
                             "--gone=a", "--apply").wait_ready()
                self.assert_serves(blank, sample["restores"][""], old.home / "shop")


if __name__ == "__main__":
    unittest.main()
