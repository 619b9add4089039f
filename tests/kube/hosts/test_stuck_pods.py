"""`status` names the pods for which an action of the node keeps failing."""
import re

from rigs import lan
from rigs.harness import PATIENCE_S, wait_for
from rigs.lan import DEFAULT
from rigs.workloads import pod_spec

PODS = f"{DEFAULT}/pods"


class StuckPods(lan.TestCase):

    def test_a_folder_that_cannot_be_written_is_named_and_a_workloads_mistake_is_not(self):
        a, w = self.cluster("a", "w")
        a.create(PODS, "mistaken", spec=pod_spec(
            container={"envFrom": [{"secretRef": {"name": "absent"}}]}))
        wait_for(lambda: "CreateContainerConfigError" in str(a.get(f"{PODS}/mistaken")),
                 "its refusal", pause_max_s=0.5)
        w.sh("mount --bind -o ro /var/log/pods /var/log/pods")
        a.create(PODS, "web", spec=pod_spec())
        fault = self.await_fault(a, "pod-stuck", "w", seconds=90 + PATIENCE_S)
        self.assertEqual(a.find_faults("pod-stuck"), [fault])
        named = re.search(r'"run sandbox".* default/web: .*(/var/log/pods)', fault["fault"])
        self.assertTrue(named, fault)
        self.follow(a, "pod-stuck", lambda _: w.sh(f"umount {named[1]}"))
        wait_for(lambda: a.ready(PODS) == ["web"], "the pod", pause_max_s=0.5)


if __name__ == "__main__":
    lan.main(pods=True)
