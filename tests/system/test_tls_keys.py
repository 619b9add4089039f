"""A listener that verifies clients has few of OpenSSL's decoders. Each type of key still works."""
import ssl
import subprocess
import unittest

import test_tls

KEYS = ["rsa:2048", "ed25519",
        *(f"ec -pkeyopt ec_paramgen_curve:P-{bits}" for bits in (256, 384, 521))]


class Keys(test_tls.Case):
    def issue(self, name, key, more=""):
        subprocess.run(f"openssl req -x509 -nodes -newkey {key} -keyout {name}.key -out {name}.pem "
                       f"-subj /CN={name} {more}".split(), cwd=self.dir, check=True,
                       capture_output=True)
        return f"{self.dir}/{name}.pem", f"{self.dir}/{name}.key"

    def test_authority_server_and_client_may_have_any_type(self):
        for key in KEYS:
            ca, _ = self.issue("root", key, "-addext keyUsage=keyCertSign")
            self.cert, self.key = self.issue(
                "leaf", key, "-CA root.pem -CAkey root.key -addext basicConstraints=CA:FALSE "
                "-addext subjectAltName=IP:127.0.0.1")
            server = self.start(f"--trusted-ca-file={ca}")
            for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
                with self.subTest(key=key, version=version):
                    context = ssl.create_default_context(cafile=ca)
                    context.maximum_version = version
                    context.load_cert_chain(self.cert, self.key)
                    self.assertIn(b"etcdserver", self.get(server.port, context=context))

    def test_the_configuration_of_openssl_still_applies(self):
        self.ca.make("client")
        with open(f"{self.dir}/openssl.cnf", "w") as file:
            file.write("openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n"
                       "[c]\nGroups=P-384\n")
        server = self.start(f"--trusted-ca-file={self.ca.cert}",
                            environment={"OPENSSL_CONF": file.name})
        context = self.context()
        self.assertIn(b"etcdserver", self.get(server.port, context=context))
        context.set_ecdh_curve("prime256v1")
        self.assertRaises(ssl.SSLError, self.get, server.port, context=context)


if __name__ == "__main__":
    unittest.main()
