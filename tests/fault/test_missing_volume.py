"""A data directory that is out of reach for a while must not be mistaken for one that is lost."""
import contextlib
import os
import pathlib
import signal
import subprocess
import unittest

from rig import PATIENCE_SECONDS, SERVER, Cluster, Refused, encode, wait_for


def restore_with_separate_log(member):
    """The log of a restored member does not begin with the first entry, as in any older cluster."""
    member.stop()
    store = member.volume + "/saved"
    os.rename(member.data_dir + "/member/snap/store.mdb", store)
    member.data_dir += "-restored"
    flags = [f"--initial-cluster={member.founders}", f"--wal-dir={member.volume}/log"]
    subprocess.run([SERVER + "utl", "snapshot", "restore", store, "--skip-hash-check", *flags,
                    f"--data-dir={member.data_dir}", f"--name={member.name}",
                    f"--initial-advertise-peer-urls={member.peer_url}"],
                   check=True, capture_output=True)
    member.flags += flags


class MissingVolume(unittest.TestCase):
    def test_logs_on_another_volume_outlast_a_start_without_the_data_volumes(self):
        with Cluster(2) as cluster:
            cluster.start()
            for m in cluster.members:
                restore_with_separate_log(m)
            cluster.start()
            cluster.put(cluster.members[0], "key")
            for m in cluster.members:
                m.stop(signal.SIGKILL)
            for m in cluster.members:
                os.rename(m.data_dir, m.volume + "/unmounted")
                for _ in range(2):
                    m.start()
                    wait_for(lambda: not m.alive() or m.steps("log"), "a decision",
                             PATIENCE_SECONDS)
                    self.assertEqual(m.steps("log"), [])
                self.assertIn("mount its volume", m.log())
                os.rename(m.data_dir, m.volume + "/mount-point")
                os.rename(m.volume + "/unmounted", m.data_dir)
            cluster.start()

    def test_a_restart_in_place_founds_no_empty_cluster(self):
        with Cluster(1) as cluster:
            cluster.start()
            member = cluster.members[0]
            os.rename(member.data_dir, member.volume + "/unmounted")
            pathlib.Path(member.volume, "unmounted/member/snap/store.mdb").write_bytes(b"")
            with contextlib.suppress(Refused):
                member.call("kv/put", key=encode("key"))
            wait_for(lambda: member.steps("restart"), "a restart", PATIENCE_SECONDS)
            wait_for(lambda: not member.alive() or "done" in member.steps("restart"), "a decision",
                     PATIENCE_SECONDS)
            self.assertIn("mount its volume", member.log())
            self.assertEqual(member.process.wait(PATIENCE_SECONDS), 1)


if __name__ == "__main__":
    unittest.main()
