"""docs/alerts.yml, run by promtool on the metrics of a real member, with some values replaced."""
import json
import pathlib
import re
import subprocess
import unittest

import yaml

from harness import wait_for
from fixtures import ROOT, Cluster
from fixtures.bucket import S3Server
from test_metrics import promtool

RULES = pathlib.Path(ROOT, "docs/alerts.yml")
OFFSITE = "pintle_backup_offsite_"
EXPIRY = "pintle_certificate_expiry_timestamp_seconds.*"
MINUTES = 20
NO_LEADER = {"etcd_server_has_leader": 0}
UNKNOWN = {f"{OFFSITE}known": 0}
# A healthy member lacks this series. tests/kube/server/test_restart_in_place.py sees it appear.
REPAIR_STEP = 'pintle_repair_steps_total{step="done",subject="restart"}'


def faults(*names):
    return {f'{OFFSITE}fault{{fault="{name}"}}': 1 for name in names}


def slow(histogram):
    return {histogram + r'_bucket{.*le="\+Inf".*': "1000+100"}


# What differs on one member, by a pattern for the series. "A+B" grows by B in each step.
OF_ONE_MEMBER = {
    "MemberDown": {"up": 0},
    "NoLeader": NO_LEADER,
    "MemberUnfit": {'pintle_member_unfit{cause="disk"}': 1},
    "Alarm": {"etcd_debugging_server_alarms.*NOSPACE.*": 1},
    "RepairStuck": {'pintle_repair_active{subject="space"}': 1},
    "LeaseStuck": {"pintle_stuck_leases": 1},
    "OtherCluster": {"pintle_other_cluster": 1},
    "CertificateExpires": {EXPIRY: 29 * 86400},
    "NearQuota": {"etcd_server_quota_backend_bytes": 1},
    "FrequentElections": {"etcd_server_leader_changes_seen_total": "0+1"},
    "FailedProposals": {"etcd_server_proposals_failed_total": "0+9"},
    "ApplyLag": {"etcd_server_proposals_committed_total": 9000},
    "SlowLog": slow("etcd_disk_wal_fsync_duration_seconds"),
    "SlowStore": slow("etcd_disk_backend_commit_duration_seconds"),
    "SlowNetwork": slow("etcd_network_peer_round_trip_time_seconds"),
    "FewDescriptors": {"process_max_fds": 1},
    "RepairRan": {"pintle_repair_steps_total.*": 1},
    "BackupFailed": {"pintle_backup_failures_total": "0+1"},
    "NoUsableBackup": {"pintle_backup_local_none_usable": 1},
    "BackupSpace": {"pintle_backup_local_missing_bytes": 1},
}
AFTER_HOURS = {
    "NoScrub": {"pintle_scrub_passes_total": 1},
    "NoBackup": {"pintle_backup_last_success_timestamp_seconds": 0},
}
# A claim, what differs on the members a and b, and the alerts with their members.
OF_THE_BUCKET = [
    ("all is well", {}, {}, []),
    ("one member's lag is not the bucket's", {}, faults("lag", "list") | UNKNOWN,
     ["BucketFails b"]),
    ("one that lists refutes another", {}, faults("lag", "snapshot-overdue"), []),
    ("one that cannot list refutes nothing", faults("lag"), faults("list"),
     ["BucketLags", "BucketFails b"]),
    ("a member that gets no writes misses none", faults("lag"), NO_LEADER,
     ["BucketLags", "NoLeader b"]),
    ("nobody knows the bucket", UNKNOWN, UNKNOWN, ["BucketUnknown"]),
    ("each member's own faults", faults("full", "remove"), faults("upload", "no-recipients"),
     ["BucketFails a", "BucketFails b"]),
    ("plain backups that nobody chose", faults("unencrypted"), {}, ["BucketUnencrypted a"]),
    ("a missed snapshot", UNKNOWN, faults("snapshot-overdue"), ["BucketBackupMissed"]),
    ("a hole", {f"{OFFSITE}holes": 1}, UNKNOWN, ["BucketHoles"]),
    ("no bucket", {f"{OFFSITE}.*": None}, {f"{OFFSITE}.*": None}, []),
]


APPLICATION = "pintle_application_certificate_expiry_timestamp_seconds"
UNKNOWN = "pintle_application_certificate_unknown"
OF_UP = {"pintle_up_fault", APPLICATION, UNKNOWN}  # only a member of `pintle up` has these


class Alerts(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.promtool = promtool()
        if cls.promtool is None:
            raise unittest.SkipTest("no promtool")
        s3 = cls.enterClassContext(S3Server())
        cls.cluster = Cluster()
        cls.addClassCleanup(cls.cluster.close)
        members = [member.launch("--snapshot-schedule=6h", f"--snapshot-url={s3.url('alerts')}",
                                 "--auto-tls", "--listen-metrics-urls=https://127.0.0.1:0",
                                 environment=s3.env()) for member in cls.cluster.found(2)]
        member = members[0].wait_ready()
        used = set(re.findall(r"\b(?:etcd|pintle|process)_\w+", RULES.read_text()))

        def scrape():
            lines = re.findall(r"^((\w+).*) (\S+)$", member.fetch("/metrics"), re.M)
            missing = used - {name for _, name, _ in lines} - {"pintle_repair_steps_total"} - OF_UP
            assert not missing, missing
            values = {series: f"{float(value):f}" for series, name, value in lines if name in used}
            return float(values[f"{OFFSITE}known"]) and values

        cls.healthy = wait_for(scrape, despite=AssertionError) | {
            **dict.fromkeys(OF_UP, 0), "up": 1, REPAIR_STEP: None,
            "pintle_scrub_passes_total": "0+1",
            "pintle_backup_local_missing_bytes": 0,  # whatever the size of this machine's disk
            "pintle_backup_last_success_timestamp_seconds": "0+60"}

    def series(self, cluster, instance, changes, minutes):
        values = dict(self.healthy)
        for pattern, value in changes.items():
            found = [series for series in values if re.fullmatch(pattern, series)]
            self.assertTrue(found, f"a member has no series {pattern}")
            values |= dict.fromkeys(found, value)
        target = f'job="pintle",cluster="{cluster}",instance="{instance}",'
        for series, value in values.items():
            name, _, labels = series.rstrip("}").partition("{")
            first, _, step = str(value).partition("+")
            if value is not None:
                yield {"series": f"{name}{{{target}{labels}}}",
                       "values": f"{first}+{step or 0}x{minutes}"}

    def check(self, rows, minutes=MINUTES):
        """Each row is a cluster of one Prometheus, so none may hide another's alerts."""
        series, firing = [], []
        for claim, a, b, alerts in rows:
            series += [*self.series(claim, "a", a, minutes), *self.series(claim, "b", b, minutes)]
            for name, _, member in (alert.partition(" ") for alert in alerts):
                instance = f',instance="{member}"' if member else ""
                labels = f'{{alertname="Pintle{name}",cluster="{claim}"{instance}}}'
                firing.append({"labels": labels, "value": 1})
        query = 'max by (alertname, cluster, instance) (ALERTS{alertstate="firing"})'
        path = self.cluster.root / "test.json"
        path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [{
            "interval": "1m", "input_series": series, "promql_expr_test": [
                {"expr": query, "eval_time": f"{minutes}m", "exp_samples": firing}]}]}))
        done = subprocess.run([self.promtool, "test", "rules", path],
                              capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)

    def test_a_fault_of_one_member_fires_its_alert_alone(self):
        for table, minutes in (OF_ONE_MEMBER, MINUTES), (AFTER_HOURS, 13 * 60):
            self.check([(name, a, {}, [f"{name} a"]) for name, a in table.items()], minutes)

    def test_the_last_days_of_a_certificate_are_critical(self):
        both = ["CertificateExpires a", "CertificateCritical a"]
        self.check([("two days", {EXPIRY: 2 * 86400}, {EXPIRY: 31 * 86400}, both)])

    def test_a_fault_of_up_is_named_per_member_and_an_application_once(self):
        soon, late = {APPLICATION: 29 * 86400}, {APPLICATION: 31 * 86400}
        self.check([("soon", soon, soon, ["ApplicationCertificateExpires"]),
                    ("late", late, {}, []),
                    ("fault", {"pintle_up_fault": 1}, {}, ["UpFault a"]),
                    ("unknown", {UNKNOWN: 1}, {UNKNOWN: 1}, ["ApplicationCertificateUnknown"])])

    def test_the_best_informed_members_speak_for_the_bucket(self):
        self.check(OF_THE_BUCKET)

    def test_each_alert_fires_in_some_test(self):
        fired = {*OF_ONE_MEMBER, *AFTER_HOURS, "CertificateCritical", "UpFault",
                 "ApplicationCertificateExpires", "ApplicationCertificateUnknown",
                 *(alert.split()[0] for row in OF_THE_BUCKET for alert in row[-1])}
        groups = yaml.safe_load(RULES.read_text())["groups"]
        self.assertEqual({rule["alert"] for g in groups for rule in g["rules"] if "alert" in rule},
                         {f"Pintle{name}" for name in fired})


if __name__ == "__main__":
    unittest.main()
