"""An operator of kopf with its test, as a user writes them. test_operators.py runs it."""
import json
import subprocess

import kopf
import kopf.testing


def kubectl(line, body=None):
    return subprocess.check_output(["kubectl", *line.split()], text=True, input=json.dumps(body))


@kopf.on.create("shops")
def open_shop(name, spec, **_):
    deployment = json.loads(kubectl(f"create deployment {name} --image=shop --dry-run=client "
                                    f"--replicas={spec['tills']} -o json"))
    kopf.adopt(deployment)
    kubectl("create -f -", deployment)
    return "open"


@kopf.on.delete("shops")
def close_shop(name, **_):
    kubectl(f"create configmap {name}-closed")


def test():
    with kopf.testing.KopfRunner(["run", "--standalone", "--all-namespaces", __file__]) as runner:
        kubectl("create -f -", {"apiVersion": "example.com/v1", "kind": "Shop",
                                "metadata": {"name": "corner"}, "spec": {"tills": 3}})
        kubectl("wait --timeout=2m --for=jsonpath={.status.open_shop}=open shop/corner")
        kubectl("rollout status --timeout=2m deployment/corner")
        pods = kubectl("get pods -o name")
        assert len(pods.split()) == 3, pods
        kubectl("delete --timeout=2m shop/corner")
        kubectl("get configmap corner-closed")
        kubectl(f"wait --timeout=2m --for=delete deployment/corner {pods}")
    assert runner.exit_code == 0 and runner.exception is None, runner.output


if __name__ == "__main__":
    test()
