"""An ext4 disk in a file, which loses its unsynced writes when a machine's power is cut.

Only the machine mounts it, so its loop device goes when the machine does, even after a SIGKILL.
The disk itself is honest: it keeps each write that it has completed.
"""
import fcntl
import os
import pathlib
import struct
import subprocess

from rigs.harness import wait_for

IMAGE, MOUNT_POINT = "disk.img", "disk"  # in the machine's home
# Without barriers a sync ends in the real host's cache, which no cut of the rig touches.
MOUNT = f"mount -o loop,noinit_itable,nobarrier {IMAGE} {MOUNT_POINT}"
EXT4_IOC_SHUTDOWN, NOLOGFLUSH = 0x8004587D, 2


class Disk:
    """`parts` are the folders of `home` that it starts with. `root` is always Machine.root."""

    def __init__(self, home, megabytes, parts):
        self.image, self.mount_point = f"{home}/{IMAGE}", f"{home}/{MOUNT_POINT}"
        os.mkdir(self.mount_point)
        subprocess.run(["cp", "-a", *parts, MOUNT_POINT], cwd=home, check=True)
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_journal_init", "-d",
                        self.mount_point, self.image, f"{megabytes}M"],
                       check=True, stdout=subprocess.DEVNULL)

    def device(self, root):
        """Its folder in /sys. The assertion keeps a cut from any other file system."""
        number = os.stat(root + self.mount_point).st_dev
        folder = pathlib.Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}")
        assert (folder / "loop/backing_file").read_text("utf-8").strip() == self.image
        return folder

    def write_counter(self, root):
        """A function that returns how many writes the disk has completed since this call."""
        counts = self.device(root) / "stat"
        before = int(counts.read_bytes().split()[4])
        return lambda: int(counts.read_bytes().split()[4]) - before

    def cut(self, root, commits_journal):
        """Nothing reaches the disk afterwards. The sync of any new file commits the journal, which
        has the names of all other new files, but not their content."""
        with open(f"{root}{self.mount_point}/cut-{os.urandom(4).hex()}", "wb") as file:
            self.device(root)
            if commits_journal:
                os.fsync(file)
            fcntl.ioctl(file, EXT4_IOC_SHUTDOWN, struct.pack("I", NOLOGFLUSH))

    def await_release(self):
        """Until then, `mount` would hand out the file system that was shut down."""
        wait_for(lambda: not subprocess.check_output(["losetup", "--associated", self.image]),
                 f"the loop device of {self.image} to go")
