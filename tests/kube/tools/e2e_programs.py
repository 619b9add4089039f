"""Kubernetes' end-to-end test program, and the programs and images that its tests run."""
import contextlib
import functools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../../tools"))
from dev.dist import crun, sysroot, workspace  # noqa: E402
from dev.follow import go_module  # noqa: E402
from dev.follow.go_module import RELEASE, ROOT, run_go  # noqa: E402

STAMP = go_module.stamp(RELEASE)
SUITE = """package judge

import (
    "flag"
    "os"
    "testing"

    conformance "k8s.io/kubernetes/test/conformance/testdata"
    "k8s.io/kubernetes/test/e2e"
    "k8s.io/kubernetes/test/e2e/framework"
    "k8s.io/kubernetes/test/e2e/framework/config"
    "k8s.io/kubernetes/test/e2e/framework/testfiles"
    manifests "k8s.io/kubernetes/test/e2e/testing-manifests"
    fixtures "k8s.io/kubernetes/test/fixtures"
%s)

func TestMain(m *testing.M) {
    config.CopyFlags(config.Flags, flag.CommandLine)
    framework.RegisterCommonFlags(flag.CommandLine)
    framework.RegisterClusterFlags(flag.CommandLine)
    flag.Parse()
    testfiles.AddFileSource(manifests.GetE2ETestingManifestsFS())
    testfiles.AddFileSource(fixtures.GetTestFixturesFS())
    testfiles.AddFileSource(conformance.GetConformanceTestdataFS())
    framework.AfterReadingAllFlags(&framework.TestContext)
    os.Exit(m.Run())
}

func TestE2E(t *testing.T) { e2e.RunE2ETests(t) }
"""
FOLDERS = (
    "apimachinery apps architecture auth common dra feature framework/metrics/init"
    " framework/node/init instrumentation kubectl network node scheduling storage storage/csimock"
)
TOOLS = {
    "/usr/bin/nc": "nc.openbsd",
    "/usr/bin/dig": "dig",
    "/usr/bin/nslookup": "nslookup",
    "/usr/bin/curl": "curl",
    "/usr/bin/wget": "wget",  # Debian's busybox crashes on wget -T
    "/usr/bin/ip": "ip",
    "/usr/bin/getent": "getent",
    "/usr/bin/printenv": "printenv",
    "/usr/bin/nsenter": "nsenter",  # busybox's would run its own applets on the host
    "/usr/bin/findmnt": "findmnt",
    "/usr/bin/fallocate": "fallocate",
    "/usr/sbin/losetup": "losetup",
    "/usr/bin/dd": "dd",
    "/usr/bin/mount": "mount",
    "/usr/bin/umount": "umount",
    "/bin/bash": "bash",
    "/bin/sh": "dash",
}
DEVICE_PROGRAMS = ("test/images/sample-device-plugin", "test/e2e/dra/test-driver")
GO_PROGRAMS = (
    "test/images/agnhost",
    "test/images/regression-issue-74839",
    *DEVICE_PROGRAMS,
    "cmd/kubectl",
)
SERVERS = "kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kubeadm".split()
INTEROP = f"{ROOT}/tests/interop"
CONTAINERD = f"{ROOT}/tools/dev/dist/go/containerd"
COREDNS = "github.com/coredns/coredns@v1.12.4"
CSI = "github.com/kubernetes-csi"
SIDECARS = (
    f"{CSI}/external-attacher/v4/cmd/csi-attacher@v4.12.0",
    f"{CSI}/external-provisioner/v6/cmd/csi-provisioner@v6.4.1",
    f"{CSI}/external-resizer/v2/cmd/csi-resizer@v2.3.1",
    f"{CSI}/node-driver-registrar/cmd/csi-node-driver-registrar"
    "@v1.3.1-0.20261123145223-94d9281501c9",
    f"{CSI}/livenessprobe/cmd/livenessprobe@v1.1.1-0.20261123145223-11bc0d8e45f8",
)
RUNTIME = (  # in the version that the release archive carries
    "github.com/containerd/containerd/v2/cmd/containerd",
    "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2",
)
C_PROGRAMS = {
    "nnp": 'int main(void) { return printf("Effective uid: %d\\n", geteuid()) < 0; }',
    "pause": """void end(int number) { _exit(0); }
        int main(void) {
            signal(SIGCHLD, SIG_IGN), signal(SIGINT, end), signal(SIGTERM, end);
            for (;;) pause();
        }""",
    # Debian's busybox sh loses variables such as data-1. With those, bash takes its place.
    "sh": """int main(int n, char **words, char **env) {
            const char *shell = "/bin/busybox";
            for (; *env; env++)
                if (isdigit(**env)) shell = "/bin/bash";
                else for (char *c = *env; *c && *c != '='; c++)
                    if (!isalnum(*c) && *c != '_') shell = "/bin/bash";
            return execv(shell, words);
        }""",
}


def program_of(package: str) -> str:
    return os.path.basename(package.partition("@")[0])


def is_built(folder: str) -> bool:
    names = "e2e.test", *map(program_of, GO_PROGRAMS + SIDECARS + RUNTIME), "coredns/coredns"
    return (go_module.requires(f"{folder}/source", RELEASE)
            and all(os.path.exists(f"{folder}/{name}") for name in names))


def create_suite(source: str) -> Path:
    """Writes the module of e2e.test, and returns the folder of Kubernetes' own module."""
    module = go_module.create(source, RELEASE)
    imports = "".join(f'\t_ "k8s.io/kubernetes/test/e2e/{name}"\n' for name in FOLDERS.split())
    Path(source, "judge_test.go").write_text(SUITE % imports, "utf-8")
    run_go(source, "mod", "tidy")
    return module


def download_modules(with_upstream: bool) -> None:
    """Each `go get` can raise versions, so this follows the order of build() in a spare module."""
    with tempfile.TemporaryDirectory() as source:
        create_suite(source)
        fetch = functools.partial(run_go, source, "list", "-mod=mod", "-deps")
        fetch(*(f"k8s.io/kubernetes/{package}" for package in GO_PROGRAMS))
        for package in SIDECARS:
            run_go(source, "get", package)
            fetch(package.partition("@")[0])
        if with_upstream:
            fetch(*(f"k8s.io/kubernetes/cmd/{name}" for name in SERVERS))
            run_go(INTEROP, "list", "-mod=readonly", "-deps", ".")
        coredns = json.loads(run_go(source, "mod", "download", "-json", COREDNS))["Dir"]
    run_go(coredns, "list", "-mod=readonly", "-deps", ".")
    run_go(CONTAINERD, "list", "-mod=readonly", "-deps", *RUNTIME)


def build_runtime(folder: str) -> None:
    for package in RUNTIME:  # released shims lack gRPC, and so need less memory
        run_go(CONTAINERD, "build", "-mod=readonly", "-ldflags=-s -w",
               "-tags=" + "no_grpc" * ("shim" in package), "-o", os.path.abspath(folder), package)


def build(folder: str) -> None:
    """Builds e2e.test and the other programs in a folder."""
    source = f"{folder}/source"
    if not go_module.requires(source, RELEASE):
        for name in "upstream", "nautilus":
            shutil.rmtree(f"{folder}/{name}", ignore_errors=True)
    go = functools.partial(run_go, source)
    module = create_suite(source)
    go("test", "-vet=off", "-c", STAMP, "-o", f"{folder}/e2e.test", ".")
    for package in GO_PROGRAMS:
        go("build", "-mod=mod", STAMP, "-o", folder, f"k8s.io/kubernetes/{package}")
    for package in SIDECARS:
        go("get", package)
        go("build", "-mod=mod", "-ldflags=-s -w", "-o", folder, package.partition("@")[0])
    build_runtime(folder)
    for name, part in {"porter": "agnhost/porter", "nautilus": "nautilus/html"}.items():
        shutil.rmtree(f"{folder}/{name}", ignore_errors=True)
        shutil.copytree(f"{module}/test/images/{part}", f"{folder}/{name}",
                        ignore=shutil.ignore_patterns("*.go"))
    os.link(f"{folder}/agnhost", f"{folder}/nautilus/agnhost")
    go("install", "-ldflags=-s -w", COREDNS, GOBIN=f"{folder}/coredns", GOFLAGS="")


def build_servers(folder: str) -> None:
    """Builds upstream's control plane, node programs and etcd in `upstream`, after build()."""
    target = os.path.abspath(f"{folder}/upstream")
    os.makedirs(target, exist_ok=True)
    for name in *SERVERS, "kubectl":  # `cluster --bin` looks for kubectl beside them
        if not os.path.exists(f"{target}/{name}"):
            package = f"k8s.io/kubernetes/cmd/{name}"
            run_go(f"{folder}/source", "build", "-mod=mod", STAMP, "-o", target, package)
    if not os.path.exists(f"{target}/etcd"):
        run_go(INTEROP, "build", "-mod=readonly", "-o", f"{target}/etcd", ".")


def provide_runc(folder: str) -> None:
    """Debian 12's runc has no user namespaces and no recursive read-only mounts."""
    if not os.path.exists(f"{folder}/runc") and shutil.which("micromamba"):
        command = f"micromamba create -y -q -c conda-forge runc -p {folder}/conda".split()
        subprocess.run(command, check=True, stdout=sys.stderr)
        os.symlink("conda/bin/runc", f"{folder}/runc")


def provide_crun(folder: str) -> None:
    """The one of the release archive for amd64."""
    if os.path.exists(f"{folder}/crun"):
        return
    if os.uname().machine != workspace.AMD64.machine:
        sys.exit("crun is built only on amd64")
    cache = Path(os.environ.get("PINTLE_RELEASE_CACHE", f"{ROOT}/build/release-cache"))
    space = workspace.Workspace(cache.resolve(), Path(folder), os.cpu_count() or 1)
    try:
        with contextlib.redirect_stdout(sys.stderr):
            built = crun.build(space, sysroot.prebuilt(space, workspace.AMD64))
    except workspace.Failure as failure:
        sys.exit(f"cannot build crun: {failure}")
    shutil.copy(built / "crun", folder)


def find_tool(program: str) -> str:
    return shutil.which(program) or sys.exit(f"no {program}: run tools/setup conformance")


def images(folder: str) -> str:
    """Makes images like the published ones, and returns a file with real-node's arguments."""
    root = f"{folder}/image"
    shutil.rmtree(root, ignore_errors=True)

    def put(source: str, target: str) -> None:
        os.makedirs(os.path.dirname(root + target), exist_ok=True)
        if not os.path.exists(root + target):
            shutil.copy(source, root + target)

    for target, program in TOOLS.items():
        path = find_tool(program)
        put(path, target)
        for library in re.findall(
            r"(/\S+) \(0x",
            subprocess.run(["ldd", path], text=True, check=True, stdout=subprocess.PIPE).stdout,
        ):
            put(library, library)
    # DRA's tests of the control plane need only this image's shell, so the driver is optional.
    shutil.rmtree(f"{folder}/driver", ignore_errors=True)
    shutil.copytree(root, f"{folder}/driver")
    if os.path.exists(f"{folder}/hostpathplugin"):
        shutil.copy(f"{folder}/hostpathplugin", f"{folder}/driver")
    for name in "agnhost", "agnhost-2":
        put(f"{folder}/agnhost", "/" + name)
    put(f"{folder}/coredns/coredns", "/coredns")
    put(f"{folder}/regression-issue-74839", "/regression-issue-74839")
    os.makedirs(root + "/uploads")
    put("/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs/ca-certificates.crt")
    for name in "crt", "key":
        put(f"{folder}/porter/localhost.{name}", f"/localhost.{name}")
    for name, text in {
        "passwd": "root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/false\n"
        "user-defined-in-image:x:1000:1000::/:/bin/sh\n",
        "group": (
            "root:x:0:\nnogroup:x:65534:\ngroup-defined-in-image:x:50000:user-defined-in-image\n"
        ),
        "nsswitch.conf": "hosts: files dns\n",
        "wgetrc": "tries = 1\n",
    }.items():
        with open(f"{root}/etc/{name}", "w", encoding="utf-8") as file:
            file.write(text)
    shutil.rmtree(f"{folder}/shell", ignore_errors=True)
    for name in "bin", "lib", "lib64":
        if os.path.exists(f"{root}/{name}"):
            shutil.copytree(f"{root}/{name}", f"{folder}/shell/{name}")
    headers = "".join(f"#include <{name}.h>\n" for name in ("ctype", "signal", "stdio", "unistd"))
    for name, text in C_PROGRAMS.items():
        os.makedirs(f"{folder}/{name}", exist_ok=True)
        command = ["cc", "-static", "-x", "c", "-", "-o", f"{folder}/{name}/{name}"]
        subprocess.run(command, check=True, text=True, input=headers + text)
    shutil.copy(f"{folder}/sh/sh", f"{folder}/shell/bin/sh")
    os.chmod(f"{folder}/nnp/nnp", 0o4755)
    shutil.rmtree(f"{folder}/single", ignore_errors=True)
    with open(f"{folder}/images", "w", encoding="utf-8") as file:
        for name in "sample-device-plugin", *map(program_of, SIDECARS):
            os.makedirs(f"{folder}/single/{name}")
            os.link(f"{folder}/{name}", f"{folder}/single/{name}/{name}")
            file.write(f"{name}={folder}/single/{name} /{name}\n")
        file.write(f"""agnhost={root} /agnhost pause
glibc-dns-testing={root} /agnhost pause
distroless-iptables={root}
regression-issue-74839={root} /regression-issue-74839
nautilus={folder}/nautilus /agnhost test-webserver
coredns={folder}/coredns /coredns
busybox={folder}/shell
hostpathplugin={folder}/driver /hostpathplugin
csi-snapshotter={folder}/pause /pause
nonroot:1234={folder}/shell
nonewprivs={folder}/nnp /nnp
pause={folder}/pause /pause
""")
    return f"{folder}/images"


def prepare_node(folder: str) -> str:
    """Provides only the runtime and the device plugins, and returns their folder."""
    os.makedirs(folder, exist_ok=True)
    provide_runc(folder)
    source = f"{folder}/source"
    is_current = go_module.requires(source, RELEASE)
    if not is_current:
        for name in "upstream", "nautilus":
            shutil.rmtree(f"{folder}/{name}", ignore_errors=True)
        Path(folder, "e2e.test").unlink(missing_ok=True)  # so that is_built is false
        create_suite(source)
    if not (is_current and all(os.path.exists(f"{folder}/{program_of(package)}")
                               for package in DEVICE_PROGRAMS + RUNTIME)):
        for package in DEVICE_PROGRAMS:
            run_go(source, "build", "-mod=mod", STAMP, "-o", folder, f"k8s.io/kubernetes/{package}")
        build_runtime(folder)
    return folder


def prepare(folder: str, with_upstream: bool, with_crun: bool) -> str:
    """Provides what is missing, and returns the file of images(). Compiling takes long, so the
    checks and downloads come first."""
    for program in TOOLS.values():
        find_tool(program)
    os.makedirs(folder, exist_ok=True)
    provide_runc(folder)
    if not is_built(folder) or (with_upstream and not os.path.exists(f"{folder}/upstream/etcd")):
        download_modules(with_upstream)
    if with_crun:
        provide_crun(folder)
    if not is_built(folder):
        build(folder)
    if with_upstream:
        build_servers(folder)
    return images(folder)
