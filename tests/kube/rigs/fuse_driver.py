"""A CSI driver that serves one ext4 image with fuse2fs: python3 -m rigs.fuse_driver IMAGE

It runs in a pod, so the file system dies with that pod, and loses what it has not written.
"""
import os
import signal
import subprocess
import sys

from rigs.csi_driver import Driver
from rigs.harness import wait_for
from rigs.node_host import run


class FuseDriver(Driver):
    daemon = None

    def answer(self, name, request, context):
        if name == "NodeStageVolume" and not os.path.ismount(path := request[3][0]):
            self.daemon = subprocess.Popen(["fuse2fs", self.folder, path, "-f"])
            wait_for(lambda: os.path.ismount(path))
        elif name == "NodePublishVolume" and not os.path.ismount(request[4][0]):
            run("mount", "--mkdir", "--bind", request[3][0], request[4][0])
        elif name.startswith("NodeUn") and os.path.ismount(request[2][0]):
            run("umount", request[2][0])
            if name == "NodeUnstageVolume":
                self.daemon.wait()
        return self.answers.get(name, b"")


if __name__ == "__main__":
    driver = FuseDriver(sys.argv[1])
    signal.pause()
