"""Traefik by the manual's recipe for Ingress."""
import http.client
import ssl

import addon
import programs
from rigs.harness import wait_for, wait_to_pass
from rigs.image_servers import ROUTER
from rigs.node_host import DEFAULT
from rigs.workloads import Pod, reaches, service

PROGRAM = programs.conda("traefik=3.7.1") + "/bin/traefik"
LABEL = "app.kubernetes.io/name=traefik"
SERVICE = "/api/v1/namespaces/traefik/services/traefik"
INGRESS = "/apis/networking.k8s.io/v1/namespaces/default/ingresses/web"
NOT_YET = (AssertionError, OSError)
SHOP = r"""mkdir -p /shop/cgi-bin; cd /shop
cat >cgi-bin/client <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\n\n%s %s' "$HTTP_X_FORWARDED_PROTO" "$HTTP_X_FORWARDED_FOR"
END
chmod +x cgi-bin/client; exec httpd -f"""


def ask(address, scheme="http", name="shop.example.com"):
    """The status, and the scheme and client's address as the pod behind Traefik is told them."""
    if scheme == "https":
        connection = http.client.HTTPSConnection(
            address, timeout=2, context=ssl._create_unverified_context())
    else:
        connection = http.client.HTTPConnection(address, timeout=2)
    try:
        connection.request("GET", "/cgi-bin/client", headers={"Host": name})
        response = connection.getresponse()
        return response.status, *response.read().decode().split()
    finally:
        connection.close()


class Ingress(addon.TestCase):
    images = [programs.image("traefik", {"/traefik": PROGRAM}, "/traefik")]

    def await_addresses(self, server, hosts):
        def addresses(path):
            balancer = server.get(path).get("status", {}).get("loadBalancer", {})
            return sorted(entry["ip"] for entry in balancer.get("ingress", []))

        for path in SERVICE, INGRESS:
            wait_to_pass(
                lambda: self.assertEqual(addresses(path), [host.address for host in hosts]),
                despite=NOT_YET)

    def test_the_recipe_with_both_traffic_policies(self):
        a, b = self.default_cluster()
        Pod(a, "web", SHOP, node=b)
        service(a, "web")
        charts = {"https://traefik.github.io/charts": self.serve_chart("traefik")}
        self.follow_recipe(a, "Ingress", replace=charts)
        pod, = self.await_ready(a, "traefik", LABEL, 1)

        self.await_addresses(a, [a, b])
        for host in a, b:
            for scheme in "http", "https":
                wait_to_pass(lambda: self.assertEqual(ask(host.address, scheme)[:2], (200, scheme)),
                             despite=NOT_YET)
            self.assertNotEqual(ask(host.address)[2], ROUTER)
            self.assertEqual(ask(host.address, name="other.example.com")[0], 404)

        self.follow_recipe(a, "Ingress", 1)
        name = a.get(f"/api/v1/namespaces/traefik/pods/{pod}")["spec"]["nodeName"]
        near, far = (a, b) if name == "a" else (b, a)
        self.await_addresses(a, [near])
        for scheme in "http", "https":
            wait_to_pass(lambda: self.assertEqual(ask(near.address, scheme), (200, scheme, ROUTER)),
                         despite=NOT_YET)
        wait_for(lambda: not reaches(None, far.address), f"{far.name} to close the port")
        a.await_health()

        a.api.ok("DELETE", f"{DEFAULT}/pods/web")
        wait_to_pass(lambda: self.assertIn(ask(near.address)[0], (404, 503)), despite=NOT_YET)


if __name__ == "__main__":
    addon.main()
