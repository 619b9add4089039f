"""The help of pintle-kube, and its answers to the commands and flags of k3s, k0s and kubeadm."""
import os
import re
import subprocess
import tempfile
import unittest
from pathlib import Path

from rigs.harness import PATIENCE_S, PINTLE, PINTLE_KUBE, ROOT, isolate

JOIN = "`pintle-kube invite --server`"
GUESSES = {
    "init --pod-network-cidr=10.0.0.0/16": "`pintle-kube up` creates",
    "install controller": "`pintle-kube up` creates",
    "join 192.0.2.1:6443 --token x": JOIN,
    "help join": JOIN,
    "agent": JOIN,
    "token": "`pintle-kube invite`",
    "token create": "`pintle-kube invite`",
    "token list": "`pintle-kube credentials`",
    "token delete x": "`pintle-kube revoke ID`",
    "etcd-snapshot save": "`pintle-kube backup FILE`",
    "etcd member-list": "`pintle-kube status`",
    "certs renew all": "`pintle-kube rotate`",
    "secrets-encrypt rotate-keys": "--only encryption-key",
    "upgrade apply": "from the new archive",
    "uninstall": "`pintle-kube reset --uninstall`",
    "kubectl get nodes": "--kubeconfig /var/lib/pintle-kube/admin.kubeconfig",
    "kubeconfig admin": "invite --user NAME",
    "up --token x": JOIN,
    "up --server=https://192.0.2.1:6443": JOIN,
    "up --discovery-token-ca-cert-hash x": JOIN,
    "up --token-ttl 1h": "invite --ttl",
    "server --token x": JOIN,
    "server --cluster-init": "`pintle-kube up` creates",
    "server --cluster-reset": "`pintle-kube restore`",
    "up --pod-network-cidr x": "up --cluster-cidr",
    "up --service_cidr x": "up --service-cluster-ip-range",
    "up --control-plane-endpoint x": "up --endpoint",
    "up --apiserver-advertise-address x": "up --advertise-address",
    "up --node-name x": "up --name",
    "up --kubelet-arg max-pods=9": "up --node-flag=--max-pods=200",
    "up --max-pods 9": "--node-flag=--max-pods=VALUE",
    "server --eviction-hard=x": "--node-flag=--eviction-hard=VALUE",
    "up --cleanup": "reset --keep-data",  # a flag of `node`, which would end it
    "up --write-kubeconfig-mode 644": "admin.kubeconfig",
    "up --etcd-s3-bucket x": "up --backup-url",
    "up --disable=local-storage,traefik": "no ingress controller",
    "server --disable servicelb": "up --disable=load-balancer",
    "up --node-external-ip 192.0.2.1": "--node-flag=--node-external-ip=VALUE",
    "up --flannel-backend=wireguard-native": "your own WireGuard",
    "up --disable-helm-controller": "up --manifests DIR",
}


class Help(unittest.TestCase):
    def setUp(self):
        self.dir = self.enterContext(tempfile.TemporaryDirectory())

    def call(self, *words, status=0, program=PINTLE_KUBE):
        done = subprocess.run([program, *words], capture_output=True, text=True, cwd=self.dir,
                              timeout=PATIENCE_S)
        self.assertEqual(done.returncode, status, done)
        return done.stderr if status else done.stdout

    def flags(self, *words):
        return re.findall(r"(?m)^  (?:-\w,|   ) (--\S+)", self.call(*words))

    def test_a_guess_is_an_error_with_advice_and_does_nothing(self):
        for line, advice in GUESSES.items():
            with self.subTest(line):
                words = line.split()
                if words[0] in ("up", "server"):  # a guess that is accepted must start nothing
                    words += ["--data-dir=data", "--store-flag=--no-such-flag", "--node=false"]
                error, _, rest = self.call(*words, status=1).partition("\n")
                self.assertRegex(error, "^Error: (unknown command|unknown flag|--disable)")
                self.assertIn(advice, rest)
                self.assertEqual(os.listdir(self.dir), [])

    def test_each_key_of_a_k3s_configuration_gets_its_advice(self):
        Path(self.dir, "config.yaml").write_text("node-name: a\ntls-san: [b]\nflannel-iface: wg0\n")
        text = self.call("up", "--config=config.yaml", "--dry-run", "--data-dir=data", status=1)
        self.assertRegex(text, 'config.yaml: .*"node-name"\n.*up --name')
        self.assertRegex(text, 'config.yaml: .*"flannel-iface"\n.*up --advertise-address')
        self.assertNotIn("tls-san", text)

    def test_other_mistakes_get_no_advice(self):
        for flag in "--nonesuch", "--tokens", "--join-us", "--init":
            self.assertEqual(self.call("up", flag, status=1), f"Error: unknown flag: {flag}\n")
        self.assertEqual(self.call("apiserver", "--token", status=1),
                         "Error: unknown flag: --token\n")
        for words in ["nonesuch"], ["help", "nonesuch"], [""]:
            self.assertIn("\nCluster commands:\n", self.call(*words, status=1))

    def test_each_row_is_reached_and_names_only_commands_and_flags_that_exist(self):
        source = Path(ROOT, "tools/pintle-kube/guesses.c").read_text("utf-8")
        rows = re.findall(r'(?m)^    \{"(.*?)",\s', re.sub(r'"\n +"', "", source))
        self.assertEqual(len(rows), source.count('\n    {"'))
        self.assertGreater(len(rows), 30)
        commands = set()
        for row in rows:
            answers = set()
            for guess in row.replace("*", "").split(","):
                words = guess.split()
                if guess.startswith("--"):
                    words = ["up", guess, "--dry-run", "--data-dir=data", "--node=false"]
                answers.add(self.call(*words, status=1).partition("\n")[2])
            self.assertEqual(len(answers), 1, row)
            advice = answers.pop()
            self.assertTrue(advice.strip() and "Usage:" not in advice, row)
            commands.update(re.findall(r"`pintle-kube (.*?)`", advice))
        for command in commands:
            with self.subTest(command):
                self.check_command(command.split())

    def check_command(self, words):
        """A command parses all its flags before it answers --help."""
        page = self.call(*words, "--help")
        line = " ".join(words)
        for flag in re.findall(r"--node-flag=(\S+)", line):
            self.assertIn(flag.partition("=")[0], self.flags("node", flag, "--help"))
        for flag in re.findall(r"--store-flag=(\S+)", line):
            self.call(flag, "--version", program=PINTLE)
        for flag, value in re.findall(r"(--disable|--only)[ =](\S+)", line):
            self.assertRegex(page, rf"{flag} .*[ ,]{value}[,;\n]")

    def test_help_shows_the_common_flags_and_help_all_the_rest(self):
        for command, common, rare in (("up", "--join", "--audit-log-path"),
                                      ("server", "--node", "--store-port"),
                                      ("invite", "--server", "--logging-format")):
            short, whole = self.flags(command, "--help"), self.flags(command, "--help-all")
            self.assertIn(common, short)
            self.assertLess(len(short), 15)
            self.assertEqual(whole[:len(short)], short)
            self.assertIn(rare, whole[len(short):])
            self.assertEqual(len(whole), len(set(whole)))
            self.assertEqual(self.call("help", command), self.call(command, "--help"))

    def test_up_lists_no_flag_that_only_server_takes(self):
        only = set(self.flags("server", "--help-all")) - set(self.flags("up", "--help-all"))
        self.assertEqual(only, {"--create-authority"})

    def test_what_only_pintle_passes_to_itself_is_accepted_and_not_listed(self):
        for command, *flags in (("server", "--end-with=1", "--check=a", "--check-settings=a"),
                                ("node", "--end-with=1", "--check", "--check-host"),
                                ("runtime", "--end-with=1"), ("pod-dns", "--end-with=1")):
            listed = self.flags(command, *flags, "--help-all")
            self.assertIn("--version", listed)
            self.assertEqual({flag.partition("=")[0] for flag in flags} & set(listed), set())
        self.assertNotIn("pod-dns", self.call("--help"))

    def test_drop_in_commands_list_every_flag(self):
        for command in "apiserver", "controller-manager", "scheduler", "kubelet", "proxy", "dns":
            self.assertEqual(self.call(command, "--help"), self.call(command, "--help-all"))

    def test_the_first_page_begins_with_up_and_each_command_has_a_page(self):
        page = self.call("--help")
        self.assertEqual(page, self.call())
        self.assertIn("pintle-kube up", "".join(page.splitlines()[:5]))
        commands = re.findall(r"(?m)^  ([a-z-]+)  +[A-Z]", page)
        self.assertIn("runtime", commands)
        for command in commands:
            self.assertIn(f"\n  pintle-kube {command} ", self.call("help", command))


if __name__ == "__main__":
    isolate()  # in case a wrong flag starts a server after all
    unittest.main()
