"""Defragmentation of a whole cluster."""
import os
import subprocess
import unittest

from harness import BINARY_DIR, wait_for
from migration import Case, b64

CTL = os.path.join(BINARY_DIR, "bin", "pintlectl")


class Defragment(Case):
    def test_a_learner_is_defragmented_with_its_cluster(self):
        voter, learner = self.member().start(), self.member(name="learner")
        wait_for(
            lambda: voter.call("cluster/member/add", peerURLs=[learner.peer_url], isLearner=True),
            despite=OSError)
        learner.founders += "," + voter.founders
        learner.flags.append("--initial-cluster-state=existing")
        learner.launch()
        voter.put("key")
        wait_for(lambda: learner.call("kv/range", key=b64("key"), serializable=True).get("kvs"),
                 despite=OSError)
        wait_for(lambda: all("clientURLs" in listed
                             for listed in voter.call("cluster/member/list")["members"]),
                 despite=OSError)
        store = learner.data + "/member/snap/store.mdb"
        with open(store, "rb") as before:
            done = subprocess.run([CTL, "--endpoints", voter.url, "--command-timeout=60s",
                                   "--dial-timeout=60s", "defrag", "--cluster"],
                                  capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertNotEqual(os.stat(store).st_ino, os.fstat(before.fileno()).st_ino)


if __name__ == "__main__":
    unittest.main()
