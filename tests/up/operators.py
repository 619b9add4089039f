"""Hosts whose certificates, if any, are the operator's, with their members in the foreground.

    class Tests(OperatorsCase):
        def test_it(self):
            a, b, c = self.adopted("abc", TWO_CAS, PASSWORD)
            d = a.site.add("d")  # a blank host with its own certificates
            d.up("--join", a.invite(), *d.tls_flags(), *d.site.admin_flags())
"""
import os
import pathlib
import tempfile

from case import QUICK, Case
from fixtures import BINARY_DIR, PATIENCE_S, PINTLE, Failure, Process, make_certificate, wait_for
from fixtures.up import Host, clean_environment, run

ETCD = f"{BINARY_DIR}/oracle/etcd-go"
ETCD_3_4 = f"{BINARY_DIR}/oracle/debian/x/usr/bin/etcd"

# The kinds of TLS. With SERVER_ONLY, clients need no certificate and the peers have no TLS.
PLAIN, SERVER_ONLY, ONE_CA, TWO_CAS = "plain", "server only", "one CA", "two CAs"
# The kinds of authentication. CERTIFICATE needs ONE_CA or TWO_CAS.
OPEN, PASSWORD, CERTIFICATE = "open", "password", "certificate"
ROOT_PASSWORD = "root's secret $1"
DAYS = 365  # `status` warns of a certificate that has less than 30 left


def variable_of(flag):
    return flag.upper().replace("-", "_")


class Site:
    """What the hosts of one cluster share. A second site with the same `pki` has the same CAs."""

    def __init__(self, hosts, tls=ONE_CA, auth=OPEN, pki=None):
        self.hosts, self.tls, self.auth = hosts, tls, auth
        self.name = f"operator-{os.urandom(8).hex()}"
        self.pki = pki or pathlib.Path(tempfile.mkdtemp(prefix="pki-", dir=hosts.root))
        self.ca = self.pki / "ca"
        self.peer_ca = self.pki / "peer-ca" if tls == TWO_CAS else self.ca
        self.is_mutual = tls in (ONE_CA, TWO_CAS)
        if pki is None and tls != PLAIN:
            for stem in {self.ca, self.peer_ca}:
                make_certificate(stem, f"/CN=Example {stem.name}", days=DAYS)
            self.issue_client("root")

    def issue_client(self, user):
        """Returns the stem of the files."""
        return make_certificate(self.pki / f"user-{user}", f"/CN={user}", self.ca,
                                ["extendedKeyUsage=clientAuth"], DAYS)

    def admin(self):
        """pintlectl's flags for an administrator, by their names."""
        values = {} if self.tls == PLAIN else {"cacert": f"{self.ca}.crt"}
        if self.is_mutual:
            values |= {"cert": f"{self.pki}/user-root.crt", "key": f"{self.pki}/user-root.key"}
        if self.auth == PASSWORD:
            values |= {"user": "root", "password": ROOT_PASSWORD}
        return values

    def admin_flags(self):
        return [f"--{name}={value}" for name, value in self.admin().items()]

    def add(self, name, **choices):
        self.hosts.all.append(OperatorsHost(self, name, **choices))
        return self.hosts.all[-1]

    def by_hand(self, names, program=PINTLE):
        """A running cluster that `pintle up` does not know. `program` may be ETCD."""
        made = [self.add(name) for name in names]
        founders = ",".join(f"{host.name}={host.peer_url}" for host in made)
        for host in made:
            host.launch_by_hand(f"--initial-cluster={founders}", program=program)
        auth, self.auth = self.auth, OPEN
        for host in made:
            host.wait_serving()
        if auth != OPEN:
            self.enable_auth(made[0], auth)
        return made

    def enable_auth(self, host, auth):
        host.ctl("user", "add", "root",
                 f"--new-user-password={ROOT_PASSWORD}" if auth == PASSWORD else "--no-password")
        host.ctl("role", "add", "root")
        host.ctl("user", "grant-role", "root", "root")
        host.ctl("auth", "enable")
        self.auth = auth


class OperatorsHost(Host):
    """A host with certificates of its site, which are outside its `home`."""

    def __init__(self, site, name, **choices):
        super().__init__(site.hosts.root, name, **choices)
        self.site = site
        self.server_stem, self.peer_stem = (
            site.pki / f"{self.home.name}-{use}" for use in ("server", "peer"))
        self.renew()

    url = property(lambda self: self.url_with(self.port, self.site.tls != PLAIN))
    peer_url = property(lambda self: self.url_with(self.peer_port, self.site.is_mutual))

    def url_with(self, port, has_tls):
        return self.url_of(port) if has_tls else self.url_of(port).replace("https", "http", 1)

    def renew(self):
        """Replaces the member's certificates and keys by renaming, as an operator's tool does."""
        pairs = (self.server_stem, self.site.ca), (self.peer_stem, self.site.peer_ca)
        for stem, issuer in pairs if self.site.tls != PLAIN else ():
            make_certificate(f"{stem}-next", f"/CN={self.name}", issuer, [
                f"subjectAltName=IP:{self.address}", "extendedKeyUsage=serverAuth,clientAuth"],
                DAYS)
            for ending in "key", "crt":
                os.replace(f"{stem}-next.{ending}", f"{stem}.{ending}")

    def tls_settings(self):
        site, values = self.site, {}
        if site.tls != PLAIN:
            values |= {"cert-file": f"{self.server_stem}.crt",
                       "key-file": f"{self.server_stem}.key"}
        if site.is_mutual:
            values |= {"trusted-ca-file": f"{site.ca}.crt", "client-cert-auth": "true",
                       "peer-cert-file": f"{self.peer_stem}.crt",
                       "peer-key-file": f"{self.peer_stem}.key",
                       "peer-trusted-ca-file": f"{site.peer_ca}.crt",
                       "peer-client-cert-auth": "true"}
        return values

    def tls_flags(self):
        return [f"--{name}={value}" for name, value in self.tls_settings().items()]

    def settings(self):
        """The flags of the member that runs by hand, by their names."""
        return {"name": self.name, "data-dir": self.data_dir, "listen-client-urls": self.url,
                "advertise-client-urls": self.url, "listen-peer-urls": self.peer_url,
                "initial-advertise-peer-urls": self.peer_url, **self.tls_settings(),
                **dict(flag[2:].split("=") for flag in QUICK)}

    def launch_by_hand(self, *flags, program=PINTLE):
        words = [f"--{name}={value}" for name, value in self.settings().items()]
        self.process = Process([program, *words, *flags], self.log_path, env=clean_environment())
        return self

    def wait_serving(self):
        """For any program. A read needs a quorum."""
        self.process.wait_until(lambda: self.succeeds("get", "key"), f"a read at {self.name}")
        return self

    def succeeds(self, *words):
        try:
            return self.ctl(*words) is not None
        except Failure:
            return False

    def ctl(self, *words, status=0, **options):
        """pintlectl with an administrator's flags, at this member."""
        done = run([f"{PINTLE}ctl", f"--endpoints={self.url}", f"--command-timeout={PATIENCE_S}s",
                    f"--dial-timeout={PATIENCE_S}s", *self.site.admin_flags(), *words], status,
                   **options)
        return done.stdout if status == 0 else done.stdout + done.stderr

    def write_state(self, listed, **further):
        """Writes the files that an adoption leaves. `listed` is this member's member list."""
        self.state_dir.mkdir(mode=0o700)
        self.backups.mkdir(mode=0o700, exist_ok=True)
        header = listed["header"]
        (self.state_dir / "cluster").write_text("".join([
            f"pintle-cluster 1\nphase member\ncluster {header['cluster_id']:x}\n",
            f"self {header['member_id']:x}\ncluster-name {self.site.name}\n",
            *(f"member {m['ID']:x} {m['name']} {m['peerURLs'][0]} {m['clientURLs'][0]}\n"
              for m in listed["members"]), "end\n"]))
        settings = self.settings() | {
            "state-dir": self.state_dir, "initial-cluster-state": "existing",
            "snapshot-dir": self.backups, "snapshot-schedule": "6h",
            "snapshot-archive-log": "true"} | further
        (self.state_dir / "member.env").write_text("".join(
            f"ETCD_{variable_of(name)}='{value}'\n" for name, value in settings.items()))
        self.write_admin()

    def write_admin(self):
        path = self.state_dir / "admin.env"
        path.touch(mode=0o600)
        path.write_text("".join(
            'ETCDCTL_{}="{}"\n'.format(variable_of(name), value.replace("$", "\\$"))
            for name, value in self.site.admin().items()))

    def boot(self):
        """Starts the server with member.env, as the service does, and does not wait for it."""
        self.process = Process(["sh", "-c", 'set -a; . "$0"; exec "$1"',
                                self.state_dir / "member.env", self.program], self.log_path,
                               env=clean_environment() | self.environment)
        return self

    def adopt(self, **further):
        """Stops the member that runs by hand, and starts it as a member of `pintle up`."""
        listed = self.json("member", "list")
        self.stop()
        self.write_state(listed, **further)
        return self.boot().wait_ready()

    def notes(self):
        return [role for role in self.ctl("role", "list").split() if role.startswith("pintle/")]


class OperatorsCase(Case):
    def site(self, tls=ONE_CA, auth=OPEN, **choices):
        return Site(self.hosts, tls, auth, **choices)

    def etcd(self, program=ETCD):
        """Skips the test if tests/oracle/run has not built that etcd."""
        if not os.path.exists(program):
            self.skipTest(f"{program} is missing")
        return program

    def adopted(self, names, tls=ONE_CA, auth=OPEN, program=PINTLE):
        """A cluster of `program` whose members were adopted in turn."""
        return [host.adopt() for host in self.site(tls, auth).by_hand(names, program)]

    def wait_named(self, host):
        """Until the cluster has the note with its name, and so no member of etcd."""
        wait_for(lambda: f"pintle/ca/{host.site.name}" in host.notes(), "the note with the name")
