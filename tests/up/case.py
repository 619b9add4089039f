"""What the tests of the commands in the foreground share."""
import pathlib
import re
import shlex
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from fixtures import PATIENCE_S, wait_for  # noqa: E402
from fixtures.process import PINTLE, Process  # noqa: E402
from fixtures.store import READY  # noqa: E402
from fixtures.up import Hosts, clean_environment, run  # noqa: E402

# For a refusal that a command would otherwise wait 20 seconds to outlast.
BRIEFLY = "--timeout=1s"
# Members notice a lost peer, and trust a new one, after a few election timeouts.
QUICK = "--heartbeat-interval=50", "--election-timeout=500"


def set_phase(host, phase):
    """Makes the record that an interrupted command leaves."""
    record = host.state_dir / "cluster"
    record.write_text(record.read_text().replace("phase member", f"phase {phase}"))


def forget_settings(voter, *learners):
    """Stops the members, and takes the note of the shared settings out, which release 0.7 lacks."""
    for host in *learners, voter:
        host.stop()
        record = host.state_dir / "cluster"
        record.write_text(re.sub(r"(?m)^shared .*\n", "", record.read_text()))
    settings = dict(re.findall(r"(?m)^(\w+)='(.*)'$", (voter.state_dir / "member.env").read_text()))
    del settings["ETCD_STATE_DIR"]  # the member would write the note again
    voter.process = Process([PINTLE], voter.log_path,
                            env=clean_environment() | voter.environment | settings)
    voter.process.wait_said(READY)
    for note in re.findall(r"(?m)^pintle/settings.*", voter.ctl("role", "list")):
        voter.ctl("role", "delete", note)
    voter.stop()


def metric(host, name):
    page = run(["curl", "-fsS", "--noproxy", "*", "--cacert", host.state_dir / "client-ca.crt",
                "--cert", host.state_dir / "root.crt", "--key", host.state_dir / "root.key",
                f"{host.url}/metrics"]).stdout
    return next(float(row.split()[1]) for row in page.splitlines() if row.startswith(f"{name} "))


class Application:
    """The files that `pintle invite --user` has written."""

    def __init__(self, folder, said):
        self.folder, self.said = folder, said
        self.user = re.search(r"pintlectl user delete (\S+)", said)[1]
        words = shlex.split((folder / "env").read_text(), comments=True)
        self.variables = dict(word.split("=", 1) for word in words if word != "export")

    def etcdctl(self, *words, status=0, at=None):
        """With nothing but the file `env`, unless `at` names the only member to ask."""
        script = '. "$0"; ETCDCTL_ENDPOINTS=${1:-$ETCDCTL_ENDPOINTS}; shift; exec etcdctl "$@"'
        done = run(["sh", "-c", script, self.folder / "env", at.url if at else "",
                    f"--dial-timeout={PATIENCE_S}s", f"--command-timeout={PATIENCE_S}s", *words],
                   status)
        return done.stdout + done.stderr


class Case(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.hosts = self.enterContext(Hosts())

    def tearDown(self):
        """A clean stop lets the sanitizers report."""
        for host in self.hosts.all:
            host.stop()

    def cluster(self, names, *flags):
        return self.hosts.cluster(names, *QUICK, *flags)

    def refuses(self, host, reason, verb, *words, status=1, **options):
        """The command fails for that reason, and changes no file. The member must not run."""
        before = host.files()
        said = host.run(verb, *words, status=status, **options)
        self.assertRegex(said.rpartition("Error: ")[2], reason)
        self.assertEqual(host.files(), before)
        return said

    def application(self, host, name, *flags):
        folder = self.hosts.root / f"{name}-{len(list(self.hosts.root.iterdir()))}"
        return Application(folder, host.run("invite", "--user", name, "--out", folder, *flags))

    def put(self, host, key, value="1"):
        """Returns the revision."""
        return host.json("put", key, value)["header"]["revision"]

    def keys(self, host):
        return host.ctl("get", "", "--prefix", "--keys-only").split()

    def ids(self, host):
        return {member.get("name"): member["ID"] for member in host.members()}

    def history(self, host):
        return wait_for(lambda: host.record().get("history"), "the history's name")[-1]

    def wait_peers(self, host, names):
        """Until the host's record has these members."""
        wait_for(lambda: sorted(line.split()[1] for line in host.record()["member"])
                 == sorted(names), f"the peers of {host.name}")
