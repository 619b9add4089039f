"""PostgreSQL under Patroni, on local claims, through the death of the primary's node."""
import os
import sys

import addon
import programs
from rigs.harness import wait_for, wait_to_pass
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, deployment

POSTGRES = programs.debian("postgresql-15", "postgresql-client-15")
PATRONI = programs.pip("patroni[kubernetes]==4.1.5", "psycopg2-binary==2.9.10")
BIN, LIB = "/usr/lib/postgresql/15/bin", "/usr/lib/postgresql/15/lib"
PARTS = ["/usr/share/postgresql/15",
         *(f"{LIB}/{name}.so" for name in ("dict_snowball", "libpqwalreceiver", "plpgsql")),
         *(f"{BIN}/{name}" for name in """initdb pg_basebackup pg_controldata pg_ctl pg_isready
             pg_rewind pg_waldump postgres psql""".split())]
STANDARD_LIBRARY = os.path.dirname(os.__file__)
FILES = {"/opt/patroni": PATRONI, "/usr/bin/python3": programs.PYTHON,
         STANDARD_LIBRARY: STANDARD_LIBRARY, "/usr/share/zoneinfo/UTC": "/usr/share/zoneinfo/UTC",
         **{path: POSTGRES + path for path in PARTS}}
LOGIN = "host=db user=postgres password=test connect_timeout=2 tcp_user_timeout=3000"
# It prints each number whose commit was confirmed, and the address of the server that took it.
WRITER = f"""exec python3 -u - <<'END'
import itertools, time, psycopg2
cursor = None
for number in itertools.count():
    time.sleep(0.1)
    try:
        if not cursor:
            connection = psycopg2.connect("{LOGIN} keepalives_idle=1 keepalives_interval=1")
            connection.autocommit, cursor = True, connection.cursor()
        cursor.execute("insert into rows values (%s) returning host(inet_server_addr())", [number])
        print(number, *cursor.fetchone())
    except psycopg2.Error:
        cursor = None
END"""
CLIENT = {"image": "patroni:4.1.5", "env": [{"name": "PYTHONPATH", "value": "/opt/patroni"}]}
ROWS = 10  # to wait for in each step


class Patroni(addon.TestCase):
    images = [programs.image("patroni", FILES)]

    def member(self, name):
        return self.server.get(f"{DEFAULT}/pods/{name}")

    def leader_and_standby(self):
        """As Patroni has recorded them. The standby has all that the leader has confirmed."""
        notes = self.server.get(f"{DEFAULT}/endpoints/db-sync")["metadata"]["annotations"]
        return notes["sync_standby"] and (notes["leader"], notes["sync_standby"])

    def sql(self, query, service="db"):
        return self.writer.sh(f"{BIN}/psql '{LOGIN} host={service}' -Atc \"{query}\"").split()

    def confirmed(self, member=None):
        """The numbers whose commit the writer has seen, by default from any server."""
        address = member and self.member(member)["status"]["podIP"]
        return [number for number, by in map(str.split, self.writer.log().splitlines())
                if address in (None, by)]

    def await_writes(self, member):
        before = len(self.confirmed(member))
        wait_for(lambda: len(self.confirmed(member)) >= before + ROWS, f"commits on {member}",
                 pause_max_s=1)

    def assert_nothing_lost(self, service):
        """A replica has the rows on disk, but may need a moment to show them."""
        confirmed = set(self.confirmed())

        def has_all():
            self.assertEqual(confirmed - set(self.sql("select * from rows", service)), set())

        wait_to_pass(has_all, f"all rows in {service}", pause_max_s=1)

    def show_logs(self):
        for name in "db-0", "db-1":
            print(self.server.kubectl(f"logs --request-timeout=5s --tail=40 {name} 2>&1", None),
                  file=sys.stderr)

    def pods(self, label):
        return self.server.get(f"{DEFAULT}/pods?labelSelector=app%3D{label}")["items"]

    def test_the_primarys_node_dies_and_returns(self):
        a, b, c = self.default_cluster("bc")
        self.server = a
        self.addCleanup(self.show_logs)
        self.apply(a, "patroni.yaml")
        self.writer = Pod(a, "writer", WRITER, node=a, container=CLIENT)
        deployment(a, "web", 3)
        self.await_ready(a, "default", "app=db", 2)
        old, new = wait_for(self.leader_and_standby, "a standby", despite=KeyError, pause_max_s=1)
        self.writer.running()
        self.sql("create table rows (number int primary key)")
        self.await_writes(old)
        uids = {pod["metadata"]["uid"] for pod in self.pods("db")}
        dying = b if self.member(old)["spec"]["nodeName"] == "b" else c
        self.assertIn(dying.name, [pod["spec"]["nodeName"] for pod in self.pods("web")])

        # The primary gets a row that its standby lacks. Only synchronous mode keeps the writer
        # from a confirmation of it, and only pg_rewind lets the primary follow later.
        dying.sh("nft 'table ip cut { chain forward { type filter hook forward priority -400; "
                 f"ip daddr {self.member(new)['status']['podIP']} drop; }}; }}'")
        waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'"
        waiting += " and now() - query_start > '1 s'"
        wait_for(lambda: self.sql(waiting) == ["1"], "a commit that waits", pause_max_s=0.5)
        dying.power_off()
        self.await_writes(new)
        self.assert_nothing_lost("db")
        wait_for(lambda: len(self.pods("web")) == 4, "the quick failover of web", pause_max_s=1)
        self.assertEqual({pod["metadata"]["uid"] for pod in self.pods("db")}, uids)
        self.assertNotIn("deletionTimestamp", self.member(old)["metadata"])

        dying.power_on()
        wait_for(lambda: self.leader_and_standby() == (new, old), f"{old} to follow",
                 despite=KeyError, pause_max_s=1)
        self.await_writes(new)
        self.assert_nothing_lost("db-replicas")
        self.assertEqual(self.sql("select pg_is_in_recovery()", "db-replicas"), ["t"])
        self.assertEqual({pod["metadata"]["uid"] for pod in self.pods("db")}, uids)


if __name__ == "__main__":
    addon.main()
