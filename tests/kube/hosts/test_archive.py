#!/usr/bin/env python3
"""`up` installs and upgrades an unpacked archive, and `reset --uninstall` removes it."""
from rigs import lan
from rigs.harness import PINTLE_KUBE

UNIT_FILE = f"/etc/systemd/system/{lan.UNIT}.service"
BUNDLE = "/usr/local/lib/pintle-kube"
# Each name with its inode, owner and mode.
FILES = """find /usr/local/bin /usr/local/lib /usr/local/share/doc /etc/systemd/system -type f \
    \\( -path '*pintle*' -o -name '*kubectl*' \\) -printf '%p %i %U:%G %m\\n' 2>/dev/null | sort"""
REFUSAL = f"""mkdir -p {UNIT_FILE}.d
    printf '[Service]\\nExecStartPre=/bin/sh -c "! test -e {BUNDLE}/broken"\\n' \
        >{UNIT_FILE}.d/x.conf"""


class Archive(lan.TestCase):

    def setUp(self):
        super().setUp()
        self.a = self.host("a", package=False)
        self.a.sh("""rm -f /usr/local/bin/kubectl
            for other in /usr/bin/kubectl /snap/bin/kubectl; do
                [ ! -e $other ] || mount --bind /dev/null $other
            done""")

    def unpack(self, name, *files):
        """As a user with a strict umask does. Returns the command `up`."""
        self.a.sh(f"""set -e; umask 077; mkdir '{name}'; cd '{name}'
            mkdir -p bin lib/pintle-kube/bin share/doc/pintle-kube share/doc/other
            cp {PINTLE_KUBE} bin; echo '{name}' >>bin/pintle-kube
            for file in bin/kubectl lib/pintle-kube/bin/tool share/doc/pintle-kube/page \
                share/doc/other/page {' '.join(files)}; do echo '{name}' >$file; done
            chmod u+x bin/* lib/pintle-kube/bin/*; chown -R 1234:1234 .""")
        return f"umask 077; './{name}/bin/pintle-kube' up --node=false 2>&1"

    def files(self):
        return self.a.sh(FILES, None)

    def pid(self):
        return self.a.systemctl("show --value -p MainPID")

    def test_install_upgrade_and_uninstall(self):
        a, up = self.a, self.unpack("first one", "lib/pintle-kube/dropped")
        a.sh(REFUSAL)
        before = self.files()
        self.assertRegex(a.sh(f"{up} --dry-run"), f"(?s)install Pintle .*write {UNIT_FILE}")
        self.assertEqual(self.files(), before)
        a.sh(up)
        a.write("kept")
        self.assertEqual(
            a.sh(f"cd /usr/local; stat -c '%u:%g %a' bin/kubectl {BUNDLE}/bin {BUNDLE}/bin/tool "
                 f"{BUNDLE}/dropped {UNIT_FILE}; test ! -e share/doc/other").split("\n")[:-1],
            ["0:0 755"] * 3 + ["0:0 644"] * 2)
        first = self.files(), self.pid()
        self.assertIn("Nothing has to change", a.sh(up))
        self.assertIn("Nothing has to change", a.up())
        self.assertEqual((self.files(), self.pid()), first)

        self.assertIn("as it was before", a.sh(self.unpack("bad", "lib/pintle-kube/broken"), 1))
        self.assertEqual(*([row for row in text.split("\n") if "installed-files" not in row]
                           for text in (self.files(), first[0])))
        self.assertIn("Nothing has to change", a.sh(up))

        a.sh(f"echo '# mine' >>{UNIT_FILE}; echo mine >/usr/local/bin/kubectl")
        pid, text = self.pid(), a.sh(self.unpack("second"))
        self.assertIn("keeps its own /usr/local/bin/kubectl", text)
        self.assertIn(f"{UNIT_FILE} has been edited", text)
        self.assertNotEqual(self.pid(), pid)
        a.sh(f"cmp /proc/{self.pid()}/exe second/bin/pintle-kube")
        self.assertNotRegex(self.files(), "dropped|former|broken")
        self.assertTrue(a.has("kept"))

        self.assertIn("only copy", a.kube("reset --uninstall", 1))
        a.kube("reset --uninstall --keep-data")
        self.assertEqual([row.split()[0] for row in self.files().splitlines()],
                         [UNIT_FILE, f"{UNIT_FILE}.d/x.conf", "/usr/local/bin/kubectl"])
        a.sh(f"test ! -e {BUNDLE} && rm {UNIT_FILE}")
        a.sh(up)
        self.assertTrue(a.has("kept"))

    def test_a_failed_first_up_leaves_no_file(self):
        self.a.sh(REFUSAL)
        before = self.files()
        up = self.unpack("bad", "lib/pintle-kube/broken")
        self.assertIn("as it was before", self.a.sh(up, 1))
        self.assertEqual(self.files(), before)
        self.a.sh(f"test ! -e {BUNDLE}")
        self.assertEqual(self.a.systemctl("is-enabled", 1), "disabled")

    def test_a_read_only_file_system_is_named_as_the_cause(self):
        self.a.sh("mount -o bind,ro /usr/local/bin /usr/local/bin")
        self.assertRegex(self.a.sh(self.unpack("first"), 1),
                         r"(?s)write /usr/local/bin/\S+: read-only file system.*as it was before")

    @lan.soak
    def test_a_full_disk_leaves_the_running_version(self):
        a = self.a
        size = int(a.sh(f"stat -Lc %s {PINTLE_KUBE}")) * 3 // 2
        a.sh(f"mount -t tmpfs -o size={size},mode=755 small /usr/local/bin")
        up = self.unpack("first")
        a.sh(up)
        pid = self.pid()
        self.assertRegex(a.sh(self.unpack("second"), 1), "(?s)no space left.*as it was before")
        self.assertIn("Nothing has to change", a.sh(up))
        self.assertEqual(self.pid(), pid)

    @lan.soak
    def test_an_archive_may_be_unpacked_over_the_installed_one(self):
        a = self.a
        a.sh(self.unpack("first"))
        self.unpack("second")
        a.sh("tar -C second -c bin/pintle-kube | tar -C /usr/local -x")
        self.assertIn("restart the service", a.up())
        a.sh(f"cmp /proc/{self.pid()}/exe second/bin/pintle-kube")
        self.assertEqual(a.sh("stat -c '%u %a' /usr/local/bin/pintle-kube"), "0 755\n")


if __name__ == "__main__":
    lan.main()
