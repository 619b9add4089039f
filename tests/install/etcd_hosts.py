"""Hosts with systemd on one network, which run a store that `pintle up` did not set up.

    etcd_hosts.make_network()               # first in main, because it restarts the program
    with Kubespray() as cluster:            # or Debian, Company or ByHand
        cluster.start()
        with Workload(cluster) as workload: # see workload.py
            for host in cluster.hosts:
                host.sh(f"pintle up --adopt --apply {cluster.credentials(host)}")
            workload.check()

Pintle comes from the Debian packages in the folder PINTLE_PACKAGES, or else from the build.
"""
import concurrent.futures
import contextlib
import fcntl
import glob
import itertools
import json
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS), str(TESTS / "kube")]
import releases  # noqa: E402
from fixtures import (BINARY_DIR, PATIENCE_S, ROOT, Failure, Process,  # noqa: E402
                      make_certificate, wait_for)
from fixtures.up import clean_environment  # noqa: E402
from install.systemd_host import SystemdHost  # noqa: E402
from rigs import disks, harness, machines  # noqa: E402

PACKAGES = os.environ.get("PINTLE_PACKAGES")
ORACLES = f"{ROOT}/build/release/oracle"
PROGRAMS = "pintle", "pintlectl", "pintleutl"
SUBNET = machines.SUBNETS["lan"]
PASSWORD = "it's a $ecret"  # it needs quotes in a shell and in an environment file
serial_numbers = itertools.count(1)


def make_network():
    machines.make_router(["lan"])


def at_once(act, hosts):
    with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(act, hosts))


def find(pattern, reason):
    if not (found := glob.glob(pattern)):
        raise unittest.SkipTest(reason)
    return found[0]


def store_packages(folder):
    return [path for name in ("pintle", "pintle-client")
            for path in glob.glob(f"{folder}/{name}_*.deb")]


def variables(prefix="ETCD_", **values):
    return "".join(f"{prefix}{name.upper()}={value}\n" for name, value in values.items())


class Host(SystemdHost):
    """It starts its enabled units at each boot, and can install packages.

    With `disk`, its files are on a disk that loses the unsynced writes in power_cut(). The test
    then sees them, below `root`, only while the host runs.
    """

    def __init__(self, name, number, disk=False):
        super().__init__([])
        self.name, self.number, self.address = name, number, f"{SUBNET}.{number}"
        self.serial = next(serial_numbers)
        self.link, self.has_disk, self.disk, self.network = f"to-{self.serial}", disk, None, None

    def install(self):
        super().install()
        for path, text in {"etc/hostname": f"{self.name}\n", "var/lib/dpkg/status": "",
                           "etc/machine-id": f"{self.serial:032x}\n"}.items():
            self.write(path, text)
        for path in "root", "srv", "var/backups", "var/log/journal", "etc/systemd/system":
            (self.root / path).mkdir(parents=True, exist_ok=True)
        for unit in "console-getty", "systemd-logind":
            (self.root / f"etc/systemd/system/{unit}.service").symlink_to("/dev/null")
        for name in "usr", "work":
            (self.folder / name).mkdir()
        if self.has_disk:
            self.disk = disks.Disk(str(self.folder), 4096, [f"{self.root}/."])
        self.plug_in()

    def plug_in(self):
        """The network outlives each boot, because a unit needs its address at its start."""
        holder = Process(["unshare", "--net", "sh", "-c", "echo made; exec sleep infinity"],
                         self.folder / "network.log")
        self.callback(holder.kill)
        self.network = f"/proc/{holder.wait_said('made').pid}/ns/net"
        machines.ip(f"link add {self.link} master lan type veth peer name eth0 "
                    f"address 02:00:00:00:01:{self.number:02x} netns {holder.pid}")
        self.callback(machines.ip, f"link delete {self.link}")
        subprocess.run(["nsenter", f"--net={self.network}", "sh", "-ec", f"""
            ip link set lo up; ip link set eth0 up; ip address add {self.address}/24 dev eth0
            ip route add default via {SUBNET}.254"""], check=True)

    def power_on(self):
        """Enabled units start, but need not be ready yet."""
        machines.ip(f"link set {self.link} up")
        self.start_systemd(
            f"--network-namespace-path={self.network}", "systemd.unit=multi-user.target",
            mounts=f"""cd {self.folder}
                {f"{disks.MOUNT}; mount --move {disks.MOUNT_POINT} root" if self.disk else ""}
                mount -t overlay -o lowerdir=/usr,upperdir=usr,workdir=work usr root/usr""")
        if self.disk:
            self.root = pathlib.Path(f"/proc/{self.init}/root")

    def power_cut(self, commits_journal=True):
        """No connection is told of it. power_on() boots the host again.

        With `commits_journal`, files that were not synced are left empty; without, the latest ones
        are missing.
        """
        machines.ip(f"link set {self.link} down")
        if self.disk:
            with open(self.root / f"cut-{os.urandom(4).hex()}", "wb") as file:
                number = os.fstat(file.fileno()).st_dev  # no other file system must be shut down
                backing = f"/sys/dev/block/{os.major(number)}:{os.minor(number)}/loop/backing_file"
                assert pathlib.Path(backing).read_text("utf-8").strip() == self.disk.image
                if commits_journal:
                    os.fsync(file)
                fcntl.ioctl(file, disks.EXT4_IOC_SHUTDOWN, struct.pack("I", disks.NOLOGFLUSH))
        self.power_off()
        if self.disk:
            self.disk.await_release()

    def put(self, source, path, owner="root:root", mode="644"):
        """As a tool that renews certificates does, it replaces an existing file by a rename, and
        keeps its owner and mode."""
        target = self.root / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, f"{target}.new")
        if target.exists():
            owner = mode = f"--reference={path}"
        self.sh(f"chown {owner} {path}.new; chmod {mode} {path}.new; mv {path}.new {path}")

    def dpkg(self, packages, action="--install"):
        """The libraries are those of this machine, of which this dpkg knows nothing."""
        for path in packages:
            shutil.copy(path, self.root / "root")
        self.sh(f"""rm -f /usr/sbin/policy-rc.d
            dpkg --force-depends --force-confold {action} /root/*.deb; rm /root/*.deb""")

    def install_pintle(self):
        if PACKAGES:
            self.dpkg(store_packages(PACKAGES))
        else:
            self.copy_programs(PROGRAMS)
            self.sh("systemd-sysusers; systemctl daemon-reload")

    def journal(self):
        return self.run("""journalctl --output=cat |
            grep -v -e '"level":"info"' -e '"caller":"peer/' | tail -n 20 | cut -c -500""").stdout

    def unit_state(self, unit):
        """Such as "enabled active" or "disabled inactive"."""
        return " ".join(self.run(f"systemctl is-enabled {unit} || true; "
                                 f"systemctl is-active {unit}").stdout.split())


class Layout(contextlib.ExitStack):
    """A cluster. `disk` is that of Host. The folder `pki` has the keys of its CAs and clients."""

    size, unit = 3, "etcd"
    client_ca = peer_ca = "ca"
    admin = writer = "root"  # the stems of their certificates in `pki`
    own_files = ""  # the operator's files and folders on each host, which Pintle must not change

    def __init__(self, size=None, disk=False):
        super().__init__()
        self.size, self.disk, self.hosts = size or self.size, disk, []
        self.pki = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))

    def start(self, fill=None):
        """Returns when the store serves and Pintle is installed. fill(cluster) is called before
        authentication is turned on."""
        self.prepare()
        self.hosts = [self.enter_context(Host(f"node{number}", number, self.disk))
                      for number in range(1, self.size + 1)]
        at_once(lambda host: self.set_up(host.boot()), self.hosts)
        self.wait_healthy()
        if fill:
            fill(self)
        self.add_users()
        at_once(self.install_pintle, self.hosts)
        at_once(lambda host: host.sh("sync --file-system /") if self.disk else None, self.hosts)
        return self

    def prepare(self):
        for ca in {self.client_ca, self.peer_ca}:
            make_certificate(self.pki / ca, f"/CN={ca}", days=365)
        for user in {self.admin, self.writer}:
            make_certificate(self.pki / user, f"/CN={user}", self.pki / self.client_ca,
                             days=365)

    def set_up(self, host):
        self.give_certificates(host)
        self.configure(host)
        host.sh(f"systemctl daemon-reload; systemctl enable --now --no-block {self.unit}")

    def install_pintle(self, host):
        host.install_pintle()

    def add_users(self):
        pass

    def blank_host(self, number, name=None):
        """A further host with Pintle. give_certificates() gives it files of its own."""
        host = self.enter_context(Host(name or f"node{number}", number, self.disk)).boot()
        host.install_pintle()
        return host

    def issue(self, host, stem, ca, owner, mode, paths, name=None):
        """Puts a new certificate and its key at the two `paths`."""
        made = make_certificate(
            self.pki / f"{stem}-{host.serial}", f"/CN={name or stem}", self.pki / ca,
            [f"subjectAltName=IP:{host.address},IP:127.0.0.1,DNS:{host.name},DNS:localhost",
             "extendedKeyUsage=serverAuth,clientAuth"], days=365)
        for ending, path in zip(("crt", "key"), paths):
            host.put(f"{made}.{ending}", path, owner, mode)

    def url(self, host, port=2379):
        return f"https://{host.address}:{port}"

    def member_name(self, host):
        return host.name

    def founders(self):
        return ",".join(f"{self.member_name(host)}={self.url(host, 2380)}" for host in self.hosts)

    def beside(self):
        """The words before a command that has to reach the members."""
        return []

    def client_flags(self, user):
        return [f"--cacert={self.pki / self.client_ca}.crt", f"--cert={self.pki / user}.crt",
                f"--key={self.pki / user}.key"]

    def client(self, user=None, hosts=None):
        """The flags of etcdctl for that user, by default for the administrator."""
        return [f"--endpoints={','.join(map(self.url, hosts or self.hosts))}",
                *self.client_flags(user or self.admin)]

    def ctl(self, *words, hosts=None, user=None, input=""):
        """Runs pintlectl outside the hosts, and returns its output."""
        done = subprocess.run(
            [*self.beside(), f"{BINARY_DIR}/bin/pintlectl", *self.client(user, hosts),
             "--dial-timeout=20s", "--command-timeout=30s", *words], env=clean_environment(),
            input=input, capture_output=True, text=True, errors="replace",
            timeout=3 * PATIENCE_S, check=False)
        if done.returncode != 0:
            raise Failure(f"pintlectl {' '.join(words)}: {done.stdout}{done.stderr}")
        return done.stdout

    def ask(self, *words, hosts=None):
        return json.loads(self.ctl(*words, "--write-out=json", hosts=hosts))

    def wait_healthy(self, hosts=None):
        try:
            for host in hosts or self.hosts:
                wait_for(lambda host=host: self.ask("get", "health", hosts=[host]),
                         f"{host.name} to serve", despite=Failure, pause_max_s=0.5)
        except Failure as failure:
            raise Failure(f"{failure}\n{host.journal()}") from None

    def enable_authentication(self):
        for line in (("user", "add", f"root:{PASSWORD}"), "role add root",
                     "user grant-role root root", ("user", "add", f"app:{PASSWORD}"),
                     "role add app", "role grant-permission app readwrite /app/ --prefix",
                     "user grant-role app app", "auth enable"):
            self.ctl(*line.split() if isinstance(line, str) else line)


class Debian(Layout):
    """Debian's etcd-server as installed, and with a password. It listens only on localhost."""

    size, writer, users = 1, "app", ()
    own_files = "/etc/default/etcd /lib/systemd/system/etcd.service"

    def prepare(self):
        self.package = find(f"{ORACLES}/debian/etcd-server_*.deb",
                            "no etcd 3.4: run tools/setup-upstream")

    def set_up(self, host):
        host.dpkg([self.package])

    def add_users(self):
        self.enable_authentication()
        self.users = "root", "app"

    def url(self, host, port=2379):
        return f"http://localhost:{port}"

    def beside(self):
        return ["nsenter", f"--net={self.hosts[0].network}"]

    def client_flags(self, user):
        return [f"--user={user}:{PASSWORD}"] if user in self.users else []

    def credentials(self, host):
        """The administrator's flags for `pintle up --adopt` on that host, for a shell."""
        return "--user=root --password='" + PASSWORD.replace("'", r"'\''") + "'"


class Kubespray(Layout):
    """etcd 3.5 with an environment file and one CA, and without users.

    The unit runs as root, but the certificates are in a folder that only the user etcd may enter.
    """

    FOLDER, quota_bytes = "/etc/ssl/etcd/ssl", 2 << 30
    own_files = "/etc/ssl/etcd /etc/etcd.env /etc/systemd/system/etcd.service"

    def prepare(self):
        place = os.environ.get("PINTLE_ETCDS", f"{ROOT}/build/etcds")
        self.program = find(f"{place}/3.5/etcd", "needs etcd 3.5: run tests/interop/build-etcds")
        super().prepare()

    def member_name(self, host):
        return f"etcd{host.number}"

    def pair(self, host, kind):
        return [f"{self.FOLDER}/{kind}-{host.name}{ending}.pem" for ending in ("", "-key")]

    def give_certificates(self, host):
        """It also renews them."""
        host.sh(f"""id etcd || systemd-sysusers --inline 'u etcd -'
            test -e {self.FOLDER} || install -d -o etcd -m 700 {self.FOLDER}""")
        for ending, name in ("crt", "ca.pem"), ("key", "ca-key.pem"):
            host.put(f"{self.pki}/ca.{ending}", f"{self.FOLDER}/{name}", "etcd:root", "640")
        for kind in "member", "admin", "node":
            self.issue(host, f"etcd-{kind}-{host.name}", "ca", "etcd:root", "640",
                       self.pair(host, kind))

    def tls(self, host):
        """The member's settings for TLS."""
        (cert, key), ca = self.pair(host, "member"), f"{self.FOLDER}/ca.pem"
        return {f"{port}{name}": path for port in ("", "peer_") for name, path in
                {"cert_file": cert, "key_file": key, "trusted_ca_file": ca}.items()}

    def configure(self, host):
        shutil.copy(self.program, host.folder / "local/bin/etcd")
        cert, key = self.pair(host, "admin")
        host.write("etc/etcd.env", variables(
            name=self.member_name(host), data_dir="/var/lib/etcd",
            listen_client_urls=f"{self.url(host)},https://127.0.0.1:2379",
            advertise_client_urls=self.url(host), listen_peer_urls=self.url(host, 2380),
            initial_advertise_peer_urls=self.url(host, 2380), initial_cluster=self.founders(),
            initial_cluster_state="new", initial_cluster_token="k8s_etcd", metrics="basic",
            election_timeout=5000, heartbeat_interval=250, auto_compaction_retention=8,
            snapshot_count=100000, quota_backend_bytes=self.quota_bytes, max_request_bytes=1572864,
            log_level="info", max_snapshots=5, max_wals=5, **self.tls(host),
            client_cert_auth="true", peer_client_cert_auth="True",
            experimental_initial_corrupt_check="True",
            experimental_watch_progress_notify_interval="5s",
        ) + variables("ETCDCTL_", endpoints="https://127.0.0.1:2379",
                      cacert=f"{self.FOLDER}/ca.pem", cert=cert, key=key))
        (host.root / "etc/etcd.env").chmod(0o640)
        host.write("etc/systemd/system/etcd.service", service(
            "User=root", "EnvironmentFile=/etc/etcd.env", "ExecStart=/usr/local/bin/etcd",
            "NotifyAccess=all", "Restart=always", "RestartSec=10s", "LimitNOFILE=40000"))

    def credentials(self, host):
        cert, key = self.pair(host, "admin")
        return f"--cacert={self.FOLDER}/ca.pem --cert={cert} --key={key}"


def service(*lines):
    return "\n".join(["[Unit]", "After=network.target", "[Service]", "Type=notify", *lines,
                      "[Install]", "WantedBy=multi-user.target", ""])


class TwoCas(Layout):
    """A CA for clients and one for peers, and users that their certificates name."""

    client_ca, peer_ca, writer = "client-ca", "peer-ca", "app"
    FOLDER = OWNER = MODE = None  # of the members' certificates

    def give_certificates(self, host):
        """It also renews them."""
        for port in "client", "peer":
            stem = f"{self.FOLDER}/{port}"
            host.put(f"{self.pki}/{port}-ca.crt", f"{stem}-ca.pem", self.OWNER, self.MODE)
            self.issue(host, f"{host.name}-{port}", f"{port}-ca", self.OWNER, self.MODE,
                       [f"{stem}.pem", f"{stem}.key"])
        self.issue(host, "admin", "client-ca", "root:root", "600",
                   ["/root/admin/root.pem", "/root/admin/root.key"], name="root")

    def tls(self, host):
        """The member's settings for TLS."""
        return {f"{prefix}{name}": f"{self.FOLDER}/{port}{ending}"
                for prefix, port in (("", "client"), ("peer_", "peer")) for name, ending in
                {"cert_file": ".pem", "key_file": ".key", "trusted_ca_file": "-ca.pem"}.items()}

    def add_users(self):
        self.enable_authentication()

    def credentials(self, host):
        return (f"--cacert={self.FOLDER}/client-ca.pem --cert=/root/admin/root.pem "
                "--key=/root/admin/root.key")


class Company(TwoCas):
    """etcd 3.7 with a YAML file and a directory for its log, as the user etcd."""

    size, unit = 5, "etcd-member"
    FOLDER, OWNER, MODE = "/etc/etcd/pki", "root:etcd", "640"
    own_files = "/etc/etcd /root/admin /etc/systemd/system/etcd-member.service"

    def prepare(self):
        self.program = find(f"{ORACLES}/etcd-go", "no etcd 3.7: run tools/setup-upstream")
        super().prepare()

    def give_certificates(self, host):
        host.sh(f"""id etcd || systemd-sysusers --inline 'u etcd -'
            test -e {self.FOLDER} || install -d -g etcd -m 750 {self.FOLDER}""")
        super().give_certificates(host)

    def configure(self, host):
        shutil.copy(self.program, host.folder / "local/bin/etcd")
        host.sh("install -d -o etcd -g etcd -m 700 /srv/etcd /var/lib/etcd-log")
        host.write("etc/etcd/etcd.yaml", f"""name: {host.name}
data-dir: /srv/etcd/data
wal-dir: /var/lib/etcd-log/wal
listen-client-urls: {self.url(host)}
advertise-client-urls: {self.url(host)}
listen-peer-urls: {self.url(host, 2380)}
initial-advertise-peer-urls: {self.url(host, 2380)}
listen-metrics-urls: http://127.0.0.1:9379
initial-cluster: {self.founders()}
initial-cluster-token: company
auto-compaction-mode: revision
auto-compaction-retention: "1000000"
""" + "".join(f"""{port}-transport-security:
  cert-file: {self.FOLDER}/{port}.pem
  key-file: {self.FOLDER}/{port}.key
  trusted-ca-file: {self.FOLDER}/{port}-ca.pem
  client-cert-auth: true
""" for port in ("client", "peer")))
        host.write(f"etc/systemd/system/{self.unit}.service", service(
            "User=etcd", "ExecStart=/usr/local/bin/etcd --config-file /etc/etcd/etcd.yaml",
            "Restart=on-failure"))


class ByHand(TwoCas):
    """The last release, as its page by-hand.md set it up. upgrade() installs this build."""

    unit = "pintle"
    FOLDER, OWNER, MODE = "/etc/pintle", "pintle:root", "600"
    own_files = "/etc/pintle/client* /etc/pintle/peer* /root/admin"

    def prepare(self):
        self.released = releases.packages() if PACKAGES else releases.program("pintle")
        super().prepare()

    def set_up(self, host):
        if PACKAGES:
            host.dpkg(store_packages(self.released))
        else:
            host.install_pintle()
            shutil.copy(self.released, host.folder / "local/bin")
            (host.folder / "local/lib/systemd/system/pintle.service").write_bytes(
                subprocess.check_output(["git", "-C", ROOT, "show",
                                         f"{releases.LAST.commit}:tools/systemd/pintle.service"]))
        super().set_up(host)

    def configure(self, host):
        with open(host.root / "etc/default/pintle", "a", encoding="utf-8") as file:
            file.write(variables(
                name=host.name, listen_client_urls=self.url(host),
                advertise_client_urls=self.url(host), listen_peer_urls=self.url(host, 2380),
                initial_advertise_peer_urls=self.url(host, 2380), initial_cluster=self.founders(),
                initial_cluster_token="my-cluster", **self.tls(host), client_cert_auth="true",
                peer_client_cert_auth="true", listen_metrics_urls="http://127.0.0.1:2381"))

    def install_pintle(self, host):
        host.sh("echo ETCD_INITIAL_CLUSTER_STATE=existing >>/etc/default/pintle")

    def upgrade(self, host, restarts):
        """Without a restart, the last release goes on running from a deleted file."""
        if PACKAGES and not restarts:  # to configure the package would restart the member
            host.dpkg(store_packages(PACKAGES), "--unpack")
        else:
            host.install_pintle()
        if restarts:
            host.sh("systemctl start pintle" if PACKAGES else "systemctl restart pintle")
            self.wait_healthy([host])


def write_with_kube_apiserver(cluster):
    """Starts upstream's kube-apiserver on the cluster, and returns the ConfigMaps that it makes."""
    with kube_apiserver(cluster) as call:
        for number in range(10):
            call("namespaces/default/configmaps", {
                "metadata": {"name": f"map-{number}"}, "data": {"text": "line\n" * 100 * number}})
        return call("namespaces/default/configmaps")["items"]


@contextlib.contextmanager
def kube_apiserver(cluster):
    """Yields a function that reads or posts to a path below /api/v1."""
    program, folder = harness.upstream("kube-apiserver"), cluster.pki / "kube"
    if not folder.exists():
        folder.mkdir()
        make_certificate(folder / "server", "/CN=kube", extensions=["subjectAltName=IP:127.0.0.1"])
        (folder / "tokens").write_text("token,admin,1,system:masters\n")
    names = {"--endpoints": "--etcd-servers", "--cacert": "--etcd-cafile",
             "--cert": "--etcd-certfile", "--key": "--etcd-keyfile"}
    server = Process(
        [*cluster.beside(), program, *(f"{names[name]}={value}" for name, value in (
            flag.split("=", 1) for flag in cluster.client())), "--bind-address=127.0.0.1",
         f"--advertise-address={SUBNET}.254", "--service-cluster-ip-range=10.96.0.0/16",
         f"--token-auth-file={folder}/tokens", "--service-account-issuer=https://kube",
         f"--tls-cert-file={folder}/server.crt", f"--tls-private-key-file={folder}/server.key",
         f"--service-account-key-file={folder}/server.crt", "--authorization-mode=RBAC",
         f"--service-account-signing-key-file={folder}/server.key"], folder / "log")

    def curl(path, *words):
        return subprocess.run(
            [*cluster.beside(), "curl", "--fail-with-body", "--silent", "--noproxy", "*",
             "--cacert", f"{folder}/server.crt", "--oauth2-bearer", "token", *words,
             f"https://127.0.0.1:6443/{path}"], capture_output=True, text=True, check=False)

    def call(path, body=None):
        done = curl(f"api/v1/{path}", *(["--json", json.dumps(body)] if body else []))
        if done.returncode != 0:
            raise server.failure(f"answered {path} with {done.stdout}")
        return json.loads(done.stdout)

    try:
        server.wait_until(lambda: all(
            curl(path).returncode == 0 for path in ("readyz", "api/v1/namespaces/default")))
        yield call
    finally:
        server.kill()
