"""Members that come from etcd or the last release find no difference in their leases and users."""
import unittest

from fault_cluster import PINTLE, Cluster, b64
from store_damage import PROGRAMS
from test_store_healing import COMPARING, Tables

import releases  # fault_cluster has put it on the path

ETCD = PROGRAMS.parent / "oracle/etcd-go"


class Mixed(Tables):
    def test_a_rolling_upgrade_finds_no_difference(self):
        self.cluster = self.enterContext(Cluster(3, COMPARING, releases.program("pintle")))
        self.cluster.start()
        self.fill_tables()
        for number, member in enumerate(self.cluster.members, 10):
            member.stop()
            self.assert_nobody_differed()
            member.program = PINTLE
            member.start()
            self.cluster.wait_whole()
            member.call("lease/grant", ID=number, TTL=600)
            member.call("auth/role/add", name=member.name)
            self.wait_compared(self.cluster.members)
        self.assert_nobody_differed()

    def test_a_takeover_from_etcd_finds_no_difference(self):
        if not ETCD.exists():
            self.skipTest("etcd is not built; run tools/setup-upstream")
        self.cluster = self.enterContext(Cluster(3, ("--election-timeout=1000",), str(ETCD)))
        self.cluster.start()
        self.fill_tables()
        self.cluster.flags = COMPARING
        for number, member in enumerate(self.cluster.members, 10):
            member.stop()
            member.program = PINTLE
            member.start()
            self.cluster.wait_whole()
            member.call("lease/grant", ID=number, TTL=600)
            member.call("auth/user/changepw", name="app", password=member.name)
            # etcd lists this range once more each time, because the role has its first key too.
            member.call("auth/role/grant", name="app",
                        perm={"key": b64("a"), "range_end": b64("b")})
        for member in self.cluster.members:
            self.assert_nobody_differed()
            member.stop()  # or it would take the others for etcd for a minute more
            member.start()
            self.cluster.wait_whole()
        self.wait_compared(self.cluster.members)
        self.assert_nobody_differed()


if __name__ == "__main__":
    unittest.main()
