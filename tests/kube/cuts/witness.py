"""A pod that checks its own files on request, and keeps synced files in a volume."""
import contextlib
import hashlib
import json
import random

from rigs import image_servers, workloads
from rigs.lan import CALL_S
from rigs.node_host import DEFAULT, condition

SCRIPT = r"""mkdir -p /scratch/cgi-bin; cd /scratch/cgi-bin
cat >check <<'END'
#!/bin/sh
echo; exec 2>&1; cd / && [ -s sums ] && md5sum -sc sums && grep -q $(hostname) /etc/hosts &&
    grep -q nameserver /etc/resolv.conf && [ -s /var/run/secrets/*/*/token ] &&
    cat /config/name && cat /volume/* 2>/dev/null
END
cat >keep <<'END'
#!/bin/sh
echo; file=/volume/$QUERY_STRING; echo " $QUERY_STRING " >$file && sync $file /volume && hostname
END
chmod +x *; trap 'exit 0' TERM; httpd -f -h /scratch & wait"""


class Images(image_servers.Images):
    """Each image has a second layer of its own, with files and their checksums."""

    def make(self, mark):
        draw = random.Random(mark)
        files = {f"file-{number}": draw.randbytes(draw.randint(1, 100_000)) for number in range(20)}
        sums = "".join(f"{hashlib.md5(data).hexdigest()}  {name}\n" for name, data in files.items())
        layers = self.layer, image_servers.tar(files | {"sums": sums.encode()})
        manifest, config, _ = super().make(mark, rootfs={
            "type": "layers", "diff_ids": list(map(image_servers.digest, layers))})
        listed = [image_servers.describe("layer.v1.tar", layer) for layer in layers]
        return json.dumps(json.loads(manifest) | {"layers": listed}).encode(), config, *layers


class Witness(workloads.Pod):
    """`kept` has the files whose sync it has confirmed."""

    def __init__(self, server, name, node, image):
        server.create(f"{DEFAULT}/configmaps", name, data={"name": name})
        server.create(f"{DEFAULT}/persistentvolumeclaims", name, spec={
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
        volumes = {"volume": {"persistentVolumeClaim": {"claimName": name}},
                   "config": {"configMap": {"name": name}}, "scratch": {"emptyDir": {}}}
        mounts = [{"name": each, "mountPath": f"/{each}"} for each in volumes]
        super().__init__(server, name, SCRIPT, node,
                         container={"image": image, "volumeMounts": mounts},
                         volumes=[{"name": each, **source} for each, source in volumes.items()])
        self.kept, self.last_address = set(), None

    def ask(self, script):
        """The words of its answer, from the server's network. There are none after a failure."""
        with contextlib.suppress(OSError):
            with workloads.socket_in(self.server) as stream:
                stream.settimeout(CALL_S / 3)
                stream.connect((self.last_address, 80))
                stream.sendall(f"GET /cgi-bin/{script} HTTP/1.0\r\n\r\n".encode())
                with stream.makefile(errors="replace") as answer:
                    return answer.read().partition("\n\n")[2].split()
        return []

    def keep(self, name):
        """After a boot, the last address may belong to another pod, which then gets the file."""
        if is_kept := self.ask(f"keep?{name}") == [self.name]:
            self.kept.add(name)
        return is_kept

    def check(self):
        status = self.status
        assert condition({"status": status}, "Ready") == "True", (
            f"{self.name} is not ready",
            [each["state"] for each in status.get("containerStatuses", [])], self.warnings()[-2:])
        self.last_address = status["podIP"]
        words = self.ask("check")
        assert words[:1] == [self.name], f"{self.name} is silent or has damaged files: {words}"
        assert self.kept <= set(words), f"{self.name} has lost {self.kept - set(words)}"
