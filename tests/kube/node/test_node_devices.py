"""Devices of real containers, from device plugins and DRA drivers of the tests' own.

The go-between for the runtime also lets these tests see requests, and add features to it.
"""
import os
import threading
import unittest

import grpc

from rigs.csi_driver import decode, encode, string_map
from rigs.harness import upstream, wait_for
from rigs.node_host import NODE, ROOT_DIR, KubeletCase, enter, pod, read, write
from rigs.node_plugins import PLUGIN_DIR, DevicePlugin, DraDriver, Runtime, call, texts

SOAK = "PINTLE_SOAK" in os.environ
DRA = "/apis/resource.k8s.io/v1"
CLAIMS = f"{DRA}/namespaces/default/resourceclaims"


def asking(name, resource, count, script="", **spec):
    return pod(name, script, container={"resources": {"limits": {resource: count}},
                                        "env": [{"name": "OWN", "value": "pod"}]}, **spec)


def claiming(name, claim, request=None, **spec):
    return pod(name, container={"resources": {"claims": [{"name": "c", "request": request}]}},
               resourceClaims=[{"name": "c", "resourceClaimName": claim}], **spec)


def lister(method, request=b"", version="v1"):
    return decode(call(f"{ROOT_DIR}/pod-resources/kubelet.sock",
                       f"/{version}.PodResourcesLister/{method}", request))


def resources_of(name):
    """The ContainerResources of a pod's only lasting container."""
    container, = decode(lister("Get", encode((1, name), (2, "default")))[1][0])[3]
    return decode(container)


def by_resource(lists):
    return {row[1][0].decode(): sorted(texts(row[2])) for row in map(decode, lists)}


class DevicesCase(KubeletCase):
    @classmethod
    def setUpClass(cls):
        cls.runtime = Runtime().start()
        cls.addClassCleanup(cls.runtime.stop)
        cls.CONFIG = {"containerRuntimeEndpoint": f"unix://{cls.runtime.socket}"}
        super().setUpClass()

    def serve(self, server):
        self.addCleanup(server.stop)
        return server.start()

    def plugin(self, resource, ids):
        plugin = self.serve(DevicePlugin(resource, ids))
        plugin.register()
        self.await_counts(resource, len(ids), len(ids))
        return plugin

    def await_counts(self, resource, capacity, allocatable):
        def counts():
            status = self.api.ok("GET", NODE)["status"]
            return status["capacity"].get(resource), status["allocatable"].get(resource)
        wait_for(lambda: counts() == (str(capacity), str(allocatable)), f"{resource} on the Node")

    def await_rejection(self, name, text):
        wait_for(lambda: self.get(name)["status"]["phase"] == "Failed", f"{name} to fail")
        self.assertEqual(self.get(name)["status"]["reason"], "UnexpectedAdmissionError")
        self.assertIn(text, self.get(name)["status"]["message"])

    def end_container(self, name):
        wait_for(lambda: self.shell(name, "echo up") == "up\n", f"the kubelet to know {name}")
        self.shell(name, "kill 1")

    def await_restart(self, name, count):
        self.end_container(name)
        wait_for(lambda: self.get(name)["status"]["containerStatuses"][0]["restartCount"] == count)
        self.await_ready(name)

    def offer(self, driver):
        """A slice with two devices, and a claim of both with the driver's name."""
        self.api.ok("POST", f"{DRA}/deviceclasses", {"metadata": {"name": driver}, "spec": {
            "selectors": [{"cel": {"expression": f"device.driver == '{driver}'"}}]}})
        self.api.ok("POST", f"{DRA}/resourceslices", {"metadata": {"name": driver}, "spec": {
            "driver": driver, "nodeName": "node-1", "devices": [{"name": "a"}, {"name": "b"}],
            "pool": {"name": "pool", "resourceSliceCount": 1}}})
        self.api.ok("POST", CLAIMS, {"metadata": {"name": driver}, "spec": {"devices": {
            "requests": [{"name": name, "exactly": {"deviceClassName": driver}}
                         for name in "ab"]}}})

    def driver(self, name, version="v1"):
        driver = self.serve(DraDriver(name, version))
        wait_for(lambda: driver.requests("NotifyRegistrationStatus"), "the registration")
        self.offer(name)
        return driver

    def has_slice(self, driver):
        return self.api.call("GET", f"{DRA}/resourceslices/{driver}")[0] == 200


class Devices(DevicesCase):
    def test_a_pod_keeps_its_devices_through_restarts(self):
        gpu = "example.com/gpu"
        plugin = self.plugin(gpu, ["g0", "g1", "g2"])
        first = {"name": "first", "image": "busybox:1.37", "command": ["test", "$(IDS)", "=", "g2"],
                 "resources": {"limits": {gpu: 1}}}
        self.start(asking("trainer", gpu, 2, initContainers=[first]))
        inside = "echo $IDS $OWN /dev/g?; head -c4 /library; echo >/dev/g1; touch /library 2>&1; :"
        self.assertRegex(self.shell("trainer", inside),
                         "^g1,g2 pod /dev/g1 /dev/g2\nroottouch: /library: Read-only")
        self.assertEqual(string_map(self.runtime.container("trainer")[10])["example.com/note"],
                         "yes")
        self.assertEqual(self.runtime.cdi_devices("trainer"), [f"{gpu}=all"])
        self.assertEqual(decode(plugin.requests("GetPreferredAllocation")[1][1][0])[2], [b"g2"])

        self.assertEqual(by_resource(resources_of("trainer")[2]), {gpu: ["g1", "g2"]})
        self.assertEqual(decode(resources_of("trainer")[2][0])[3], [encode((1, encode((1, 1))))])
        self.assertEqual([decode(row)[1] for row in lister("List")[1]], [[b"trainer"]])
        self.assertEqual(lister("List", version="v1alpha1"), lister("List"))
        self.assertRaisesRegex(grpc.RpcError, "not found", resources_of, "nobody")
        plugin.report(g1="Unhealthy")
        self.await_counts(gpu, 3, 2)
        self.assertEqual(by_resource(lister("GetAllocatableResources")[1])[gpu], ["g0", "g2"])

        self.kubelet.kill()
        self.restart()
        self.assertFalse(os.path.exists(plugin.socket))
        self.await_counts(gpu, 0, 0)
        self.create(asking("greedy", gpu, 2))
        self.await_event("greedy", f"waiting for the device plugin of {gpu}")
        plugin.stop()
        plugin.start().register()
        self.await_rejection("greedy", "Requested: 2, Available: 1")
        self.await_restart("trainer", 1)
        self.assertEqual(self.shell("trainer", "echo $IDS"), "g1,g2\n")
        self.assertEqual([len(plugin.requests(name)) for name in ("Allocate", "PreStartContainer")],
                         [2, 3])

    def test_a_slow_or_failing_plugin_holds_up_only_its_own_pods(self):
        slow = self.plugin("example.com/slow", ["s0"])
        broken = self.serve(DevicePlugin("example.com/broken", ["b0"],
                                         f"{ROOT_DIR}/plugins_registry"))
        self.await_counts(broken.resource, 1, 1)
        may_answer = threading.Event()
        self.addCleanup(may_answer.set)
        slow.hooks["Allocate"] = lambda _: may_answer.wait()
        broken.hooks["Allocate"] = lambda context: context.abort(grpc.StatusCode.INTERNAL, "no fan")
        self.create(asking("impatient", slow.resource, 1))
        wait_for(lambda: slow.requests("Allocate"))
        self.create(asking("unlucky", broken.resource, 1))
        self.await_rejection("unlucky", "no fan")
        self.delete("impatient")

        self.create(asking("patient", slow.resource, 1))
        wait_for(lambda: len(slow.requests("Allocate")) == 2)
        slow.stop()
        self.await_counts(slow.resource, 1, 0)
        may_answer.set()
        slow.start().register()
        self.await_ready("patient")
        os.remove(broken.socket)
        self.await_counts(broken.resource, 1, 0)

    def test_a_bad_registration_is_answered_with_its_reason(self):
        self.assertRaisesRegex(grpc.RpcError, "v1alpha.* is not supported",
                               DevicePlugin("example.com/old", []).register, "v1alpha")
        self.assertRaisesRegex(grpc.RpcError, "is invalid",
                               DevicePlugin("kubernetes.io/cpu", []).register)
        self.assertRaisesRegex(grpc.RpcError, "malformed", call, f"{PLUGIN_DIR}/kubelet.sock",
                               "/v1beta1.Registration/Register", b"\x0a\x05")

    def test_a_shared_claim_is_prepared_once_and_unprepared_after_its_last_pod(self):
        driver, other = self.driver("cards.example.com"), self.driver("old.example.com", "v1beta1")
        driver.error = "too hot"
        self.create(claiming("one", driver.name, "b", nodeName=None))
        self.await_event("one", "NodePrepareResources failed for ResourceClaim cards.example.com")
        self.assertIn(driver.name, read(f"{ROOT_DIR}/dra_manager_state"))
        driver.error = ""
        self.start(claiming("elder", other.name, nodeName=None))
        self.assertEqual({path for path, _ in other.calls if "DRAPlugin" in path},
                         {"/k8s.io.kubelet.pkg.apis.dra.v1beta1.DRAPlugin/NodePrepareResources"})
        self.await_ready("one")
        self.assertEqual(self.runtime.cdi_devices("one"), [f"{driver.name}/card=b"])
        used, = decode(resources_of("one")[5][0])[4]
        self.assertEqual(decode(used)[4], [b"b"])
        driver.calls.clear()
        self.start(claiming("two", driver.name, nodeName=None, restartPolicy="Never"))
        self.assertEqual(len(self.runtime.cdi_devices("two")), 2)
        self.delete("one")
        self.delete("elder")
        self.assertEqual([path for path, _ in driver.calls if "DRAPlugin" in path], [])

        self.kubelet.kill()
        other.stop()
        self.restart()
        wait_for(lambda: not self.has_slice(other.name), "the slice of the driver that is gone")
        self.assertTrue(self.has_slice(driver.name))
        driver.error = "busy"
        self.end_container("two")
        self.await_event("two", "NodeUnprepareResources failed")
        self.assertEqual(self.get("two")["status"]["phase"], "Running")
        driver.error = ""
        wait_for(lambda: self.get("two")["status"]["phase"] in ("Succeeded", "Failed"))
        self.assertNotIn(driver.name, read(f"{ROOT_DIR}/dra_manager_state"))

    def test_a_pod_gets_only_the_features_that_the_runtime_has(self):
        network = write(f"{os.environ['CNI_DIR']}/pods.conf", {
            "cniVersion": "1.0.0", "name": "pods", "type": "ptp",
            "ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}})
        self.addCleanup(os.remove, network)
        own_users = {"hostUsers": False, "hostNetwork": False}
        self.create(pod("first", **own_users))
        self.await_event("first", "runtime does not support user namespaces")
        self.assertEqual(self.runtime.sandboxes("first"), [])

        # Debian's containerd lacks these, so only the requests are checked.
        self.runtime.additions["Status"] = encode(
            (3, encode((2, encode((1, 1), (2, 1))))), (4, encode((1, 1))))
        self.addCleanup(self.runtime.additions.clear)
        self.runtime.hooks["CreateContainer"] = lambda call: call.abort(grpc.StatusCode.ABORTED, "")
        self.addCleanup(self.runtime.hooks.clear)
        self.restart()
        wait_for(lambda: self.api.ok("GET", NODE)["status"].get("runtimeHandlers") == [
            {"name": "", "features": {"recursiveReadOnlyMounts": True, "userNamespaces": True}}])
        wait_for(lambda: self.runtime.sandboxes("first"))
        mount = {"name": "v", "mountPath": "/r", "readOnly": True, "recursiveReadOnly": "Enabled"}
        self.create(pod("second", volumes={"v": {"emptyDir": {}}}, mounts=[mount], **own_users,
                        securityContext={"supplementalGroupsPolicy": "Strict"}))
        container = wait_for(lambda: self.runtime.container("second"), despite=IndexError)

        def security(linux):
            return decode(decode(linux)[2][0])
        options = [decode(security(self.runtime.sandboxes(name)[0][8][0])[1][0])[5][0]
                   for name in ("first", "second")]
        firsts = [decode(decode(row)[2][0])[1][0] for row in options]
        self.assertEqual([first % 65536 for first in firsts], [0, 0])
        self.assertEqual(len({0, *firsts}), 3)
        ranges = [encode((1, first), (3, 65536)) for first in firsts]
        self.assertEqual([decode(row) for row in options],
                         [{1: [0], 2: [ids], 3: [ids]} for ids in ranges])
        self.assertEqual(decode(security(container[15][0])[3][0])[5], options[1:])
        self.assertEqual(security(container[15][0])[17], [1])
        mounts = {row[1][0]: row for row in map(decode, container[7])}
        self.assertEqual({(*row[6], *row[7]) for row in mounts.values()}, {(ranges[1], ranges[1])})
        self.assertEqual(mounts[b"/r"][8], [1])

    @unittest.skipUnless(SOAK, "set PINTLE_SOAK=1")
    def test_a_guaranteed_container_has_its_cpu_to_itself(self):
        *reserved, own = sorted(os.sched_getaffinity(0))
        if not reserved or own + 1 != os.cpu_count() or len(reserved) != own:
            self.skipTest("needs two or more CPUs, and all of them")
        rest = "0" if own == 1 else f"0-{own - 1}"
        settings = {"cpuManagerPolicy": "static", "reservedSystemCPUs": rest}
        self.addCleanup(self.restart)
        self.restart(**settings)

        def cpus(name):
            return self.shell(name, "grep Cpus_allowed_list /proc/1/status").split()[-1]
        self.start(pod("sharing"))
        self.assertEqual(cpus("sharing"), f"0-{own}")
        self.start(pod("pinned", container={"resources": {"limits": {"cpu": 1, "memory": "64Mi"}}}))
        self.assertEqual((cpus("pinned"), cpus("sharing")), (str(own), rest))
        self.assertEqual(resources_of("pinned")[3], [own])
        self.kubelet.stop()
        theirs = self.plane.run([upstream("kubelet"), *self.kubelet.command[2:]])
        self.addCleanup(theirs.kill)
        ids = wait_for(lambda: theirs.check_alive() or resources_of("pinned").get(3),
                       despite=grpc.RpcError)
        self.assertEqual(ids, [bytes([own])])
        theirs.kill()
        self.restart(**settings)
        self.assertEqual(lister("GetAllocatableResources")[2], [own])
        self.assertEqual(wait_for(lambda: resources_of("pinned"), despite=grpc.RpcError)[3], [own])
        self.delete("pinned")
        wait_for(lambda: cpus("sharing") == f"0-{own}", "the CPU to be shared again")

    @unittest.skipUnless(SOAK, "set PINTLE_SOAK=1")
    def test_a_driver_that_leaves_loses_its_slices_and_its_new_pods_can_be_deleted(self):
        driver = self.driver("brief.example.com")
        driver.stop()
        self.create(claiming("stranded", driver.name, nodeName=None))
        self.await_event("stranded", f"DRA driver {driver.name} is not registered")
        self.delete("stranded")
        wait_for(lambda: not self.has_slice(driver.name), "the slice to go")

    @unittest.skipUnless(SOAK, "set PINTLE_SOAK=1")
    def test_each_kubelet_takes_the_devices_over_from_the_other(self):
        fpga, command = "example.com/fpga", [upstream("kubelet"), *self.kubelet.command[2:]]
        plugin, driver = self.plugin(fpga, ["f0", "f1", "f2"]), self.driver("both.example.com")
        self.start(asking("ours", fpga, 1))
        self.start(claiming("claimant", driver.name, "a", nodeName=None))

        def register_again():
            plugin.stop()
            plugin.start().register()
        self.kubelet.stop()
        self.addCleanup(self.restart)
        theirs = self.plane.run(command)
        self.addCleanup(theirs.kill)
        wait_for(lambda: theirs.check_alive() or not os.path.exists(plugin.socket))
        wait_for(lambda: register_again() or True, despite=grpc.RpcError)
        wait_for(lambda: resources_of("claimant")[5], despite=grpc.RpcError)
        self.assertEqual(by_resource(resources_of("ours")[2]), {fpga: ["f2"]})
        self.await_counts(fpga, 3, 3)
        self.start(asking("theirs", fpga, 1))
        self.start(claiming("second", driver.name, "b"))
        self.assertNotIn("corrupt", theirs.log())

        theirs.kill()
        self.restart()
        register_again()
        self.start(asking("last", fpga, 1))
        driver.calls.clear()
        for name in "theirs", "second":
            self.await_restart(name, 1)
        self.assertEqual([self.shell(name, "echo $IDS") for name in ("ours", "theirs", "last")],
                         ["f2\n", "f1\n", "f0\n"])
        self.assertEqual(self.runtime.cdi_devices("second"), [f"{driver.name}/card=b"])
        self.assertEqual(driver.requests("NodePrepareResources"), [])
        self.assertEqual(self.get("ours")["status"]["containerStatuses"][0]["restartCount"], 0)


if __name__ == "__main__":
    # These tests need a runtime that lacks CDI and user namespaces; see containerd-2 for the rest.
    os.environ.pop("PINTLE_LIGHT_RUNTIME", None)
    enter()
    unittest.main()
