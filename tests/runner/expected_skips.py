"""The skips that are no error, each with the kind of machine on which it is expected."""
import os
import platform
import re
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def always():
    return True


def fails(command):
    return lambda: subprocess.run(command, shell=True, capture_output=True).returncode != 0


def download_with(tool):
    """A download may fail, except in CI on a machine that has the tool for it."""
    return lambda: not (os.environ.get("PINTLE_REQUIRE_DOWNLOADS") and shutil.which(tool))


def unprivileged():
    return os.geteuid() != 0 or fails("unshare --net --mount true")()


def no_containers():
    return unprivileged() or not shutil.which("containerd")


def no_history():
    """A source archive or a shallow clone."""
    return not (ROOT / ".git").exists() or subprocess.check_output(
        ["git", "rev-parse", "--is-shallow-repository"], cwd=ROOT) == b"true\n"


def other_build():
    build = Path(os.environ.get("PINTLE_BINARY_DIR", "release"))
    return build.name != "release" or platform.machine() != "x86_64"


def emulated():
    """qemu-user lacks some calls of the kernel."""
    return os.environ.get("PINTLE_BINARY_DIR", "").endswith("/arm64")


# A pattern for "TEST: REASON", and the condition. The reason of a cmocka case is its name.
EXPECTED = [
    # Left to tools/soak, or to someone who names further programs.
    (r"set PINTLE_(SOAK|KILLS)|PINTLE_OTHER_LEADERS|PINTLE_ETCDUTL|no go-clients", always),
    (r"needs etcd (3\.4 and )?3\.5", lambda: not (ROOT / "build/etcds/3.5/etcd").exists()),
    (r"^engine/test_index_cases: figures", always),
    (r"this clone lacks|^interop/x509: ", no_history),
    # Not for this build or this kernel.
    (r": little_address_space_|a sanitizer of its own|^system/test_instructions: ", other_build),
    (r"^base/test_background: ", always),  # needs Linux 6.12 and the default scheduling policy
    (r": (an_absent_program_is_named|the_filter_denies_links_|test_the_kernel_holds_little_"
     r"|a_listener_hears_of_foreign_)", emulated),
    (r"a kill ends the whole container", fails("test -d /sys/fs/cgroup/memory")),  # cgroup v2
    (r"no IPv6", fails("grep -q ' lo$' /proc/net/if_inet6")),
    (r"seccomp notifications", fails("grep -q user_notif /proc/sys/kernel/seccomp/actions_avail")),
    (r"needs git and dpkg-deb", fails("git --version && dpkg-deb --version")),
    (r"needs apt and gpg", lambda: not shutil.which("apt-get")),
    (r"strace does not work", fails("strace true")),
    (r"no linter ", lambda: not shutil.which("apt-get")),  # tools/setup installs them
    # Privileges.
    (r"namespaces|needs? root|superuser|ip netns|: a_full_disk_is_said_to_be_full", unprivileged),
    (r": a_volume_is_private_in_a_directory", lambda: os.geteuid() != 0),
    (r"writable cgroups",
     fails("test -w /sys/fs/cgroup/memory || test -w /sys/fs/cgroup/init.scope")),
    (r"/dev/net/tun", lambda: not os.path.exists("/dev/net/tun")),
    (r"FUSE", lambda: unprivileged() or not os.path.exists("/dev/fuse")),
    (r"nft does not work", lambda: unprivileged() or fails("unshare --net nft list tables")()),
    (r"containers cannot run", no_containers),
    # What tools/setup-upstream downloads or builds.
    (r"no kubectl-debian|no etcd 3\.4|no etcd( to be had|:| is there)|oracle_3\.4: ",
     download_with("apt-get")),
    (r"no Chromium: run tools/setup browser", download_with("apt-get")),
    (r"no etcd 3\.7|no bbolt|oracle_3\.7: ", download_with("go")),
    (r"no Go |no go-informer|^(raft/core/test_vectors|interop/x509): ", download_with("go")),
    (r"no (kube[\w-]+|helm|weed): run tools/setup-upstream", download_with("micromamba")),
    (r"needs micromamba", lambda: not shutil.which("micromamba")),
    (r"no node_modules/", always),  # needs a newer Node.js than Debian's
]


def is_expected(test, reason):
    return any(re.search(pattern, f"{test}: {reason}") and condition()
               for pattern, condition in EXPECTED)
