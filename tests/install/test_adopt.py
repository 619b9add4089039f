"""`pintle up --adopt` takes over real etcds under a real systemd, and clients see no change.

With PINTLE_PACKAGES=build/packages, the hosts install Pintle's Debian packages from that folder.
"""
import datetime
import json
import pathlib
import re
import ssl
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from fixtures import Failure, wait_for, wait_to_pass  # noqa: E402
from install import etcd_hosts  # noqa: E402
from install.etcd_hosts import ByHand, Company, Debian, Kubespray  # noqa: E402
from install.workload import Workload  # noqa: E402

ADOPT = "pintle up --adopt"
MAPS = "namespaces/default/configmaps"
# What a running member or systemd changes by itself.
MOVING = " ".join(f"-path '{path}' -prune -o" for path in (
    "*/member/*", "*/wal/*", "/var/lib/systemd", "/var/backups/pintle/*",
    "/var/lib/pintle-state/cluster*"))


def main_process(host, unit):
    return host.sh(f"systemctl show --value --property=MainPID {unit}").strip()


def listing(host, paths, filters=""):
    """The time of the last change of an inode also shows a chown that was taken back."""
    find = f"find {paths} -ignore_readdir_race {filters}"
    return set(host.sh(f"""{find} -type d -printf '%p %m %U:%G\\n'
        {find} ! -type d -printf '%p %i %m %U:%G %l %C@\\n'
        {find} -type f -exec sha256sum {{}} +""").splitlines())


class Case(unittest.TestCase):
    maxDiff = None

    def start(self, cluster, fill=None):
        self.cluster = self.enterContext(cluster)
        self.hosts = cluster.start(fill).hosts
        self.before = self.as_clients_see_it()
        self.revision = cluster.ask("get", "health")["header"]["revision"]
        self.hash, = self.hashes(self.revision)
        self.own_files = {host: listing(host, cluster.own_files) for host in self.hosts}
        return self.hosts

    def as_clients_see_it(self):
        ctl, listed = self.cluster.ctl, self.cluster.ask("member", "list")
        roles = [role for role in ctl("role", "list").split() if not role.startswith("pintle/")]
        return {"cluster": listed["header"]["cluster_id"],
                "members": sorted(listed["members"], key=lambda member: member["ID"]),
                "users": [ctl("user", "get", user) for user in ctl("user", "list").split()],
                "roles": [ctl("role", "get", role) for role in roles]}

    def hashes(self, revision):
        rows = self.cluster.ask("endpoint", "hashkv", f"--rev={revision}")
        self.assertEqual(len(rows), len(self.hosts))
        return {row["HashKV"]["hash"] for row in rows}

    def assert_equal_hashes(self):
        self.cluster.wait_healthy()
        revision = self.cluster.ask("get", "health")["header"]["revision"]
        self.assertEqual(len(wait_for(lambda: self.hashes(revision), despite=Failure)), 1)

    def assert_own_files(self):
        for host in self.hosts:
            self.assertEqual(listing(host, self.cluster.own_files), self.own_files[host])

    def assert_no_change_for_clients(self):
        self.assert_equal_hashes()
        self.assertEqual(self.hashes(self.revision), {self.hash})
        self.assertEqual(self.as_clients_see_it(), self.before)
        self.assertEqual(self.cluster.ctl("alarm", "list"), "")
        self.assert_own_files()

    def assert_runs(self, host, unit):
        for name in {"pintle", self.cluster.unit}:
            self.assertEqual(host.unit_state(name),
                             "enabled active" if name == unit else "disabled inactive", name)
        program = host.sh(f"readlink /proc/{main_process(host, unit)}/exe").strip()
        self.assertRegex(program, "/pintle$" if unit == "pintle" else "/etcd$")

    def state(self, host):
        """What a plan or a refusal must leave as it is."""
        return {*listing(host, "/etc /root /srv /var/lib /var/backups /run/systemd/system", MOVING),
                host.run("pgrep --oldest --exact 'etcd|pintle'").stdout}

    def plan(self, host, flags):
        before = self.state(host)
        said = host.sh(f"{ADOPT} {flags} 2>&1")
        self.assertEqual(self.state(host), before)
        return said

    def refuses(self, host, flags, reason):
        before = self.state(host)
        done = host.run(f"set +x; {ADOPT} --apply {flags}")
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertRegex(done.stderr.partition("Error: ")[2], reason)
        host.run("rmdir /var/lib/pintle-state")  # --apply makes an empty one, to lock it
        self.assertEqual(self.state(host), before)

    def adopt(self, host):
        host.sh(f"{ADOPT} --apply {self.cluster.credentials(host)}")
        self.assert_runs(host, "pintle")
        host.sh("pintlectl --command-timeout=30s get health")

    def undo(self, host):
        self.plan(host, "--undo")
        host.sh(f"{ADOPT} --undo --apply")
        self.assert_runs(host, self.cluster.unit)

    def finish(self):
        self.plan(self.hosts[0], "--finish")
        for host in self.hosts:
            host.sh(f"{ADOPT} --finish --apply")
            self.assert_runs(host, "pintle")


class OneMember(Case):

    def test_debians_etcd_is_adopted_given_back_and_adopted_again(self):
        host, = self.start(Debian(), etcd_hosts.write_with_kube_apiserver)
        credentials = self.cluster.credentials(host)
        self.refuses(host, "", "--user")
        self.refuses(host, "--user=root:wrong", "invalid user ID or password")
        self.refuses(host, credentials.replace("=root", "=app"), "(?i)permission|root")
        self.assertRegex(self.plan(host, credentials), "/var/lib/etcd/default")
        host.sh("ln -s /bin/false /usr/local/bin/apt-mark")
        self.refuses(host, credentials, "whether the package etcd-server is on hold")
        host.sh("rm /usr/local/bin/apt-mark")
        workload = self.enterContext(Workload(self.cluster))
        for step in self.adopt, self.undo, self.adopt:
            step(host)
            self.assertEqual(host.sh("apt-mark showhold"), "etcd-server\n" * (step == self.adopt))
            host.sh("mkdir -p /var/lib/pintle-state/lost+found")
            workload.check()
            self.assert_no_change_for_clients()
            self.assert_closed()
        host.wait("ls /var/backups/pintle/*.zst")
        host.power_cut()
        host.power_on()
        workload.check()
        self.assert_runs(host, "pintle")
        self.assert_closed()

    def test_a_pintle_that_does_not_come_up_leaves_etcd_running_with_every_write(self):
        """Before the unit fails, Pintle takes a write at a port that the command does not ask."""
        host, = self.start(Debian())
        credentials = self.cluster.credentials(host)
        host.write("srv/fails", f"""unset ETCD_STATE_DIR NOTIFY_SOCKET
            ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:3379 pintle &
            until pintlectl --endpoints=127.0.0.1:3379 {credentials} put only-in pintle; do :; done
            kill -KILL $!; exit 1""")
        host.write("etc/systemd/system/pintle.service.d/fails.conf",
                   "[Service]\nExecStart=\nExecStart=sh /srv/fails\n")
        workload = self.enterContext(Workload(self.cluster))
        done = host.run(f"{ADOPT} --apply {credentials}")
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assert_runs(host, "etcd")
        self.assertEqual(self.cluster.ctl("get", "only-in"), "only-in\npintle\n")
        workload.check()
        self.assert_no_change_for_clients()
        self.assert_closed()

        host.sh("rm /etc/systemd/system/pintle.service.d/fails.conf")
        self.adopt(host)
        workload.check()

    def test_an_etcd_in_a_container_or_without_a_unit_is_refused(self):
        host, = self.start(Debian())
        credentials = self.cluster.credentials(host)
        host.sh("systemctl disable --now etcd")
        self.refuses(host, credentials, "no member of etcd runs")
        etcd = "/usr/bin/etcd --name=node1 --data-dir=/var/lib/etcd/default"
        host.write("root/container", f"""set -e; mount -t tmpfs root /srv; cd /srv
            mkdir -p usr proc old etc var/lib/etcd; ln -s usr/lib usr/lib64 .; cp /etc/hosts etc
            mount --rbind /usr usr; mount --bind /var/lib/etcd var/lib/etcd; mount -t proc proc proc
            pivot_root . old; exec {etcd}""")
        for reason, command in (
                (r"in a container.*\.md", "systemd-run --unit=box unshare --mount --pid --fork "
                                          "--kill-child sh /root/container"),
                ("no systemd unit", f"setsid --fork {etcd} >/dev/null 2>&1")):
            with self.subTest(reason):
                host.sh(command)
                self.cluster.wait_healthy()
                self.refuses(host, credentials, reason)
            host.sh("kill -KILL $(pgrep --exact etcd)")
            host.wait("! pgrep --exact etcd")

    def test_two_default_installations_do_not_take_each_others_backups(self):
        """They have the same cluster id, because etcd derives it from the default settings."""
        ids, backup = set(), None
        for number in range(2):
            with Debian() as self.cluster:
                host, = self.cluster.start().hosts
                ids.add(self.as_clients_see_it()["cluster"])
                self.adopt(host)
                host.wait("pintlectl role list | grep operator-")
                if number == 0:
                    host.sh("pintlectl snapshot save /root/backup.db")
                    backup = (host.root / "root/backup.db").read_bytes()
                    continue
                (host.root / "root/backup.db").write_bytes(backup)
                done = host.run("pintle restore /root/backup.db --apply")
                self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
                self.assertRegex(done.stderr, "the backup is not of the cluster")
        self.assertEqual(len(ids), 1)

    def test_keys_of_the_v2_api_are_refused_before_etcd_stops(self):
        cluster = Debian()
        host, = self.start(cluster)
        host.sh("echo ETCD_ENABLE_V2=true >>/etc/default/etcd; systemctl restart etcd")
        host.wait("curl --fail --request PUT localhost:2379/v2/keys/old --data value=1")
        self.refuses(host, cluster.credentials(host), "keys of the v2 API")

    def test_an_export_that_exceeds_etcds_quota_is_refused_each_time(self):
        cluster = Debian()
        host, = self.start(cluster)
        host.sh("echo ETCD_QUOTA_BACKEND_BYTES=4000000 >>/etc/default/etcd; systemctl restart etcd")
        self.adopt(host)
        host.sh("""pintle up --quota-backend-bytes 100000000
            for n in 1 2 3 4 5; do head -c 750000 /dev/urandom | base64 | pintlectl put $n; done""")
        for _ in range(2):
            done = host.run(f"{ADOPT} --undo --apply")
            self.assertRegex(done.stderr, "all writes would stop")
            host.wait("pintlectl put still served")
            self.assert_runs(host, "pintle")
        host.sh(f"""echo ETCD_QUOTA_BACKEND_BYTES=100000000 >>/etc/default/etcd
            {ADOPT} --undo --apply --quota-backend-bytes 100000000""")
        self.assert_runs(host, "etcd")
        self.assertEqual(cluster.ask("get", "1", "6")["count"], 5)

    def assert_closed(self):
        with self.assertRaisesRegex(Failure, "user name is empty"):
            self.cluster.ctl("get", "health", user="nobody")


class Clusters(Case):

    def start_with_kubernetes(self, cluster):
        def fill(cluster):
            self.maps = etcd_hosts.write_with_kube_apiserver(cluster)
        self.start(cluster, fill)
        return self.enterContext(Workload(cluster))

    def assert_kubernetes_reads_its_objects(self):
        with etcd_hosts.kube_apiserver(self.cluster) as call:
            self.assertEqual(call(MAPS)["items"], self.maps)
            call("namespaces/default/secrets", {"metadata": {"generateName": "later-"}})

    def assert_users_are_checked(self):
        if self.cluster.writer != self.cluster.admin:
            for host in self.hosts:
                with self.assertRaisesRegex(Failure, "permission denied"):
                    self.cluster.ctl("get", "health", user="app", hosts=[host])
                self.cluster.ctl("get", "/app/", f"--user=app:{etcd_hosts.PASSWORD}", hosts=[host])
        else:
            self.assertIn("Authentication Status: false", self.cluster.ctl("auth", "status"))

    def cluster_version(self):
        cluster = self.cluster
        return json.loads(subprocess.check_output(
            ["curl", "--silent", *" ".join(cluster.client_flags(cluster.admin)).replace("=", " ")
             .split(), f"{cluster.url(self.hosts[0])}/version"]))["etcdcluster"]

    def leader(self):
        rows = self.cluster.ask("endpoint", "status")
        return next(host for host, row in zip(self.hosts, rows)
                    if row["Status"]["leader"] == row["Status"]["header"]["member_id"])

    def migrate(self, workload):
        """The leader goes first. It goes back to etcd while the cluster is mixed, and so does
        another host once no etcd is left."""
        first, version = wait_for(self.leader, despite=StopIteration), self.cluster_version()
        others = [host for host in self.hosts if host != first]
        self.plan(first, self.cluster.credentials(first))
        for step, host in ((self.adopt, first), (self.adopt, others[0]), (self.undo, first),
                           *((self.adopt, host) for host in (first, *others[1:])),
                           (self.undo, others[0]), (self.adopt, others[0])):
            step(host)
            workload.check()
            self.assert_no_change_for_clients()
            self.assertEqual(self.cluster_version(), version)
            if step == self.undo:
                self.refuses(others[-1] if host == others[0] else others[0], "--finish",
                             f"adopted first.*{self.cluster.member_name(host)}")
        self.finish()
        wait_to_pass(lambda: self.assertEqual(self.cluster_version(), "3.7.0"))

    def conclude(self, workload):
        n_writes = workload.check()
        self.assert_no_change_for_clients()
        self.assert_users_are_checked()
        for host in self.hosts:
            host.wait("pintlectl status")
        print(f"{n_writes} acknowledged writes; the longest pause is "
              f"{workload.longest_pause_s():.2f} s", flush=True)

    def renew_certificates(self, workload):
        processes = [main_process(host, "pintle") for host in self.hosts]
        for host in self.hosts:
            self.cluster.give_certificates(host)
            self.own_files[host] = listing(host, self.cluster.own_files)
            for port, name in (2379, "cert_file"), (2380, "peer_cert_file"):
                renewed = host.sh(f"cat {self.cluster.tls(host)[name]}")
                wait_for(lambda address=(host.address, port), renewed=renewed:
                         ssl.get_server_certificate(address) == renewed, "the new certificate")
            host.wait("pintlectl status")
        self.assertEqual([main_process(host, "pintle") for host in self.hosts], processes)
        self.hosts[0].sh("systemctl restart pintle")  # its peers then connect with their new files
        workload.check()
        self.assert_own_files()

    def join(self, host, flags=""):
        host.write("root/invitation", self.hosts[0].sh("pintle invite"))
        host.sh(f"pintle up --join - {flags} </root/invitation; rm /root/invitation")
        self.assertEqual(host.unit_state("pintle"), "enabled active")

    def replace_last_host(self, workload, number):
        """The new host has the address with that number, and never had etcd."""
        cluster, lost = self.cluster, self.hosts.pop()
        name = cluster.member_name(lost)
        lost.power_cut()
        lost.close()
        host = cluster.blank_host(number, lost.name)
        cluster.give_certificates(host)
        host.sh(f"chown --recursive pintle {cluster.FOLDER}")
        paths = " ".join(cluster.tls(host).values())
        files = listing(host, paths)
        self.hosts[0].wait("! pintlectl endpoint health --cluster")
        self.join(host, f"--replace --name={name} {cluster.credentials(host)} " + " ".join(
            f"--{flag.replace('_', '-')}={path}" for flag, path in cluster.tls(host).items()))
        self.hosts.append(host)
        workload.check()
        self.assert_equal_hashes()
        self.assertEqual(listing(host, paths), files)
        self.assertEqual(
            {member["name"]: member["clientURLs"] for member in cluster.ask("member", "list")[
                "members"]},
            {member["name"]: [cluster.url(host)] if member["name"] == name else member["clientURLs"]
             for member in self.before["members"]})
        host.wait("pintlectl get health; ls /var/backups/pintle/*.zst")
        self.assert_users_are_checked()

    def restore_to_a_time(self):
        cluster, (first, *others) = self.cluster, self.hosts
        first.wait("ls /var/backups/pintle/*.zst")
        cluster.ctl("put", "/app/greeting", "good")
        time.sleep(2)  # the archive knows the time of a write only to the second
        moment = datetime.datetime.now(datetime.UTC).strftime("%FT%TZ")
        time.sleep(2)
        cluster.ctl("put", "/app/greeting", "bad")
        cluster.wait_healthy()
        etcd_hosts.at_once(lambda host: host.sh("systemctl stop pintle"), self.hosts)
        first.sh(f"pintle restore --to-time={moment} --apply "
                 f"--gone={','.join(map(cluster.member_name, others))}")
        for host in others:
            self.join(host)
        self.assert_equal_hashes()
        for host in self.hosts:
            self.assertEqual(cluster.ctl("get", "/app/greeting", "--print-value-only",
                                         user=cluster.writer, hosts=[host]), "good\n")
            self.assert_runs(host, "pintle")
            host.wait("pintlectl status")
        after = self.as_clients_see_it()
        for view in self.before, after:
            view["members"] = sorted((member["name"], member["peerURLs"], member["clientURLs"])
                                     for member in view["members"])
            view["cluster"] = None  # a restore makes a new cluster, with new ids
        self.assertEqual(after, self.before)
        self.before = self.as_clients_see_it()
        self.assert_users_are_checked()
        self.assert_own_files()

    def go_on(self, workload, number):
        """Renews the certificates, restores, and replaces a host."""
        self.conclude(workload)
        self.renew_certificates(workload)
        workload.close()
        self.restore_to_a_time()
        self.replace_last_host(self.enterContext(Workload(self.cluster)), number)
        self.assert_kubernetes_reads_its_objects()

    def test_three_members_as_kubespray_lays_them_out(self):
        workload = self.start_with_kubernetes(Kubespray())
        self.migrate(workload)
        self.go_on(workload, 9)

    def test_five_members_with_a_yaml_file_two_cas_users_and_a_wal_dir(self):
        workload = self.start_with_kubernetes(Company())
        self.migrate(workload)
        self.go_on(workload, 5)

    def test_the_last_release_that_was_set_up_by_hand(self):
        workload = self.start_with_kubernetes(ByHand())
        for host, restarts in zip(self.hosts, (True, False, True)):
            self.cluster.upgrade(host, restarts)
            self.plan(host, self.cluster.credentials(host))
            self.adopt(host)
            workload.check()
            self.assert_no_change_for_clients()
        self.finish()
        self.go_on(workload, 3)

    def test_a_store_that_grows_by_its_conversion_raises_no_alarm(self):
        """A value of 5,000 bytes takes two pages in Pintle, and about one and a half in etcd."""
        def fill(cluster):
            puts = "".join(f"put pod-{number} {'x' * 5000}\n" for number in range(100))
            for _ in range(44):
                cluster.ctl("txn", input=f"\n{puts}\n\n")

        def sizes():
            return [row["Status"]["dbSize"] for row in cluster.ask("endpoint", "status")]

        cluster = Kubespray()
        cluster.quota_bytes = 32 << 20
        self.start(cluster, fill)
        workload = self.enterContext(Workload(cluster))
        self.assertLess(max(sizes()), cluster.quota_bytes)
        for host in self.hosts:
            self.adopt(host)
        self.assertGreater(min(sizes()), cluster.quota_bytes)
        workload.check()
        self.assert_no_change_for_clients()
        self.finish()
        self.conclude(workload)

    def test_commands_on_all_hosts_at_once_take_turns(self):
        """Each etcd takes three seconds to stop, and writes down when that begins and ends."""
        hosts = self.start(Company(3))
        now = "date +%%s.%%N >>/srv/stop"
        for host in hosts:
            host.write(f"etc/systemd/system/{self.cluster.unit}.service.d/slow.conf",
                       f"[Service]\nExecStop=+sh -c '{now}; sleep 3; {now}'\n")
            host.sh("systemctl daemon-reload")
        workload = self.enterContext(Workload(self.cluster))
        results = etcd_hosts.at_once(lambda host: host.run(
            f"{ADOPT} --apply {self.cluster.credentials(host)}"), hosts)
        times = [float(at) for stop in sorted(host.run("cat /srv/stop").stdout for host in hosts)
                 for at in stop.split()]
        self.assertEqual(times, sorted(times))
        for host, done in zip(hosts, results):
            if done.returncode != 0:  # it has looked while another member was down
                self.assertRegex(done.stderr, "no quorum meanwhile|has no leader")
                self.adopt(host)
            self.assert_runs(host, "pintle")
        workload.check()
        self.assert_no_change_for_clients()
        self.assertEqual(len(self.cluster.ask("lease", "list")["leases"]), 1)  # the workload's

    def test_a_stale_peer_url_is_not_kept_and_a_credential_of_systemd_is_refused(self):
        host, = self.start(Company(1))
        unit, credentials = self.cluster.unit, self.cluster.credentials(host)
        host.sh(f"""cp /etc/etcd/etcd.yaml /root; mkdir /etc/systemd/system/{unit}.service.d
            sed -i s,/etc/etcd/pki/peer.key,/run/credentials/{unit}.service/key, /etc/etcd/etcd.yaml
            printf '[Service]\\nLoadCredential=key:/etc/etcd/pki/peer.key' \\
                >/etc/systemd/system/{unit}.service.d/key.conf
            sleep 1; systemctl daemon-reload; systemctl restart {unit}""")
        self.refuses(host, credentials, "LoadCredential=")
        host.sh(f"""rm /etc/systemd/system/{unit}.service.d/key.conf
            sed /^initial-/s/2380/2390/ /root/etcd.yaml >/etc/etcd/etcd.yaml
            sleep 1; systemctl daemon-reload; systemctl restart {unit}""")
        self.adopt(host)
        self.assertNotIn("2390", host.sh("cat /etc/pintle/member.env"))
        self.assertEqual(self.as_clients_see_it(), self.before)

    def test_what_would_cost_the_quorum_or_rest_on_a_guess_is_refused(self):
        first, second, third = self.start(Company(3))
        credentials = self.cluster.credentials(first)
        third.sh(f"systemctl stop {self.cluster.unit}")
        self.cluster.wait_healthy([first, second])
        self.refuses(first, credentials, "quorum")
        third.sh(f"systemctl start {self.cluster.unit}")
        self.cluster.wait_healthy()

        # The member's own certificate is valid, but names no user.
        self.refuses(first, "", "--cert")
        self.refuses(first, re.sub(r"/root/admin/root", f"{Company.FOLDER}/peer", credentials),
                     "(?i)certificate|tls")

        first.sh("sed -i s,/srv/etcd/data,/srv/etcd/empty, /etc/etcd/etcd.yaml")
        self.refuses(first, credentials, "/etc/etcd/etcd.yaml")


if __name__ == "__main__":
    etcd_hosts.make_network()
    unittest.main()
