"""The descriptions that `kubectl explain` prints."""
import unittest

from rigs.harness import Plane


class Descriptions(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        plane = cls.enterClassContext(Plane())
        cls.types = plane.api.ok("GET", "/openapi/v2")["definitions"]

    def text(self, type_name, field):
        return self.types["io.k8s.api." + type_name]["properties"][field]["description"]

    def test_every_type_and_field_has_one(self):
        self.assertGreater(len(self.types), 500)
        missing = [name for name, schema in self.types.items() if "description" not in schema]
        missing += [f"{name}.{field}" for name, schema in self.types.items()
                    for field, member in schema.get("properties", {}).items()
                    if "description" not in member]
        self.assertEqual(missing, [])

    def test_the_nearest_text_wins(self):
        self.assertIn("Not allowed", self.text("core.v1.EphemeralContainer", "livenessProbe"))
        self.assertEqual(self.text("core.v1.EphemeralContainer", "image"),
                         self.text("core.v1.Container", "image"))
        self.assertEqual(self.text("core.v1.PodCondition", "status"), "True, False or Unknown.")
        self.assertIn("observed", self.text("core.v1.Pod", "status"))


if __name__ == "__main__":
    unittest.main()
