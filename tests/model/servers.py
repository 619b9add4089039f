"""The three members and the proxy of a round, and what an operator does to them."""
import os
import shutil
import signal

from cluster import harness
from fixtures import BINARY_DIR, PATIENCE_S, Process, wait_for

from .client import Client, Scene
from .connections import CallError
from .messages import pb

SERVER = os.environ.get("PINTLE_CLUSTER_SERVER", f"{BINARY_DIR}/tests/pintle-tiny")
N_MEMBERS = 3
PROXY = "127.0.0.1:23790"  # in the clients' own network namespace
CLEAN_EXITS = 0, -signal.SIGTERM
FLAGS = [
    "--io-loops=2", "--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4",
    "--watch-progress-notify-interval=300ms", "--compaction-batch-limit=50",
    "--snapshot-catchup-entries=5",  # a short absence then ends with a snapshot
    "--max-txn-ops=500",
    "--max-request-bytes=20000",  # it is also the size above which a watch sends fragments
    "--strict-reconfig-check=false"]  # it would delay each change of membership by 5 s


class Servers:
    """Each method that changes the cluster tries again until it has succeeded."""

    def __init__(self, network, directory, rng):
        flags = list(FLAGS)
        if rng.random() < 0.5:
            (directory / "token-key").write_text(rng.randbytes(16).hex())
            flags.append(f"--auth-token=jwt,priv-key={directory}/token-key,sign-method=HS256")
        self.cluster = harness.Cluster(N_MEMBERS, program=SERVER, network=network, flags=flags,
                                       directory=str(directory))
        self.network, self.directory, self.rng, self.proxy = network, directory, rng, None
        self.scene = Scene(PROXY, [member.endpoint for member in self.members])

    @property
    def members(self):
        return self.cluster.members

    def set_members(self, members):
        self.cluster.members = members
        self.scene.targets = [member.endpoint for member in members]

    def start(self):
        for member in self.members:
            member.start()
        self.leader()
        command = [SERVER, "grpc-proxy", "start", f"--listen-addr={PROXY}",
                   f"--endpoints={self.cluster.endpoints()}"]
        self.proxy = Process(command, self.directory / "proxy.log")

    def stop(self):
        """A clean stop lets the sanitizer look for leaks."""
        for process in self.proxy, *(member.process for member in self.members):
            process.check_alive()
            process.stop(good=CLEAN_EXITS)
        self.cluster.check_logs()

    def close(self):
        if self.proxy:
            self.proxy.kill()
        self.cluster.close()

    def wait_for(self, condition, what):
        """Fails at once if a server has ended by itself."""
        def checked():
            for process in self.proxy, *(member.process for member in self.members):
                if process and not process.ended:
                    process.check_alive()
            return condition()
        return wait_for(checked, what, PATIENCE_S, despite=CallError)

    def call(self, member, method, request, **options):
        with Client(self.scene, "grpc", member.endpoint) as client:
            return client.call(method, request, **options)

    def insist(self, method, request, done_error=None):
        """`done_error` is the error that shows that an earlier attempt has succeeded."""
        def attempt():
            try:
                return self.call(self.rng.choice(self.cluster.voters()), method, request)
            except CallError as error:
                if error.text == done_error:
                    return True
                raise
        return self.wait_for(attempt, method)

    def status(self, member):
        return self.call(member, "Status", pb.StatusRequest())

    def leader(self):
        def leads(member):
            status = self.status(member)
            return status.leader == status.header.member_id
        return self.wait_for(lambda: next(filter(leads, self.cluster.voters()), None), "a leader")

    def listed_id(self, member):
        def find():
            listed = self.call(self.rng.choice(self.cluster.voters()), "MemberList",
                               pb.MemberListRequest(linearizable=True)).members
            return next((each.ID for each in listed if member.peer_url in each.peerURLs), None)
        return self.wait_for(find, f"the id of {member.name}")

    def remove(self, member):
        request = pb.MemberRemoveRequest(ID=self.listed_id(member))
        self.set_members([each for each in self.members if each is not member])
        self.insist("MemberRemove", request, "etcdserver: member not found")
        member.process.stop(good=CLEAN_EXITS)

    def add_learner(self, member):
        self.insist("MemberAdd", pb.MemberAddRequest(peerURLs=[member.peer_url], isLearner=True),
                    "etcdserver: Peer URLs already exists")
        # As in etcd, a new member asks one peer for the members, and stops if it is not among them.
        # A linearizable call returns only when that peer has applied the addition.
        for peer in self.members:
            self.wait_for(lambda: self.call(peer, "Range", pb.RangeRequest(key=b"none")),
                          f"{peer.name} to apply the addition of {member.name}")
        shutil.rmtree(member.data_dir)
        member.learner, member.state = True, "existing"
        member.founders = f"{self.cluster.founders()},{member.name}={member.peer_url}"
        member.start()
        self.set_members([*self.members, member])

    def promote(self, member):
        self.insist("MemberPromote", pb.MemberPromoteRequest(ID=self.listed_id(member)),
                    "etcdserver: can only promote a learner member")
        member.learner = False
