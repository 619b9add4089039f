"""A Helm release with PostgreSQL returns after the deletion of its namespace, and of its CRD."""
import addon
import programs
from rigs.harness import Client, wait_for, wait_to_pass
from rigs.raw_store import RawStore
from rigs.undeleting import compact

POSTGRES = programs.debian("postgresql-15", "postgresql-client-15")
BIN, LIB = "/usr/lib/postgresql/15/bin", "/usr/lib/postgresql/15/lib"
PARTS = ["/usr/share/postgresql/15", f"{LIB}/dict_snowball.so", f"{LIB}/plpgsql.so",
         *(f"{BIN}/{name}" for name in ("initdb", "pg_isready", "postgres", "psql"))]
FILES = {"/usr/share/zoneinfo/UTC": "/usr/share/zoneinfo/UTC",
         **{path: POSTGRES + path for path in PARTS}}
SHOP = "/api/v1/namespaces/shop"
OWNED = [f"{SHOP}/secrets/db", f"{SHOP}/services/db", f"{SHOP}/persistentvolumeclaims/data-db-0",
         "/apis/apps/v1/namespaces/shop/statefulsets/db",
         "/apis/rbac.authorization.k8s.io/v1/namespaces/shop/rolebindings/db"]
DIGEST = "select count(*), md5(string_agg(word, '' order by word)) from rows"


class Undelete(addon.TestCase):
    images = [programs.image("postgres", FILES)]

    def sql(self, query):
        """Through the Service, and with the Secret's password."""
        return self.server.kubectl(
            f'-n shop exec db-0 -- {BIN}/psql -h db -U postgres -Atc "{query}"').strip()

    def await_database(self, connections):
        self.await_ready(self.server, "shop", "app=db", 1)
        wait_to_pass(lambda: self.assertEqual(self.sql("show max_connections"), str(connections)),
                     "the database", pause_max_s=1)

    def upgrade(self, connections, flags=""):
        self.shell(self.server, f"helm upgrade shop {addon.FOLDER}/charts/shop -n shop {flags} "
                                f"--set connections={connections}")
        self.await_database(connections)

    def lose_and_regain(self, target, connections):
        a = self.server
        self.sql("insert into rows select md5(random()::text) from generate_series(1, 10000)")
        rows = self.sql(DIGEST)
        a.kubectl(f"delete {target}")
        wait_for(lambda: a.get("/api/v1/persistentvolumes")["items"] == [], "the volume's end")
        self.assertEqual([path for path in OWNED if a.get(path)], [])
        a.write(f"later-{connections}")
        later = a.get("/api/v1/namespaces/default/configmaps")["items"]
        compact(self.store)

        said = a.kube(f"undelete {target} --with-access --apply")
        self.assertNotIn("Warning", said)
        self.assertEqual([path for path in OWNED if a.get(path)], OWNED)
        self.await_database(connections)
        self.assertEqual(self.sql(DIGEST), rows)
        self.upgrade(connections + 1)
        self.assertEqual(self.sql(DIGEST), rows)
        self.assertEqual(a.get("/api/v1/namespaces/default/configmaps")["items"], later)

    def test_every_row_is_back(self):
        a = self.server = self.host("a", pods=True).give_spare_room()
        a.up()
        self.store = Client(2379, None, f"{a.disk}/pki/store", a.address)
        self.upgrade(20, "--install --create-namespace")
        self.assertTrue(RawStore(self.store).get("secrets/shop/db").startswith(b"k8s:enc:"))
        self.sql("create table rows (word text)")
        self.lose_and_regain("namespace/shop", 20)

        # As under an operator, the custom resource owns the rest.
        uid = a.get("/apis/example.com/v1/namespaces/shop/databases/db")["metadata"]["uid"]
        for path in OWNED:
            a.api.ok("PATCH", path, {"metadata": {"ownerReferences": [{
                "apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": uid,
                "controller": True}]}})
        self.lose_and_regain("crd/databases.example.com", 21)
        self.assertEqual(self.sql("select count(*) from rows"), "20000")
        self.assertIn("namespace/shop (brought back)", a.kube("undelete"))
        a.await_health()


if __name__ == "__main__":
    addon.main()
