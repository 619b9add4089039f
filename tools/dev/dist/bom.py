"""Writes a bill of materials in CycloneDX (docs/internals/releases.md, "Bills of materials")."""
import json
import re
import uuid
from collections.abc import Iterable
from typing import Any

from dev.dist.components import Component

FILE = "bom.cdx.json"  # in share/doc/PRODUCT; scanners know it by its ending
Entry = dict[str, Any]
# A build from files without their history has a version that lacks it.
COMMIT_TIME = r"\d+\.\d+\.(\d{4})(\d\d)(\d\d)\.(\d\d)(\d\d)(\d\d)"


def properties(values: dict[str, str]) -> list[Entry]:
    return [{"name": name, "value": value} for name, value in values.items()]


def entry(component: Component) -> Entry:
    found: Entry = {
        "bom-ref": component.purl, "type": "library", "name": component.name,
        "version": component.version, "purl": component.purl,
        "properties": properties({"pintle:origin": component.origin, "pintle:use": component.use})}
    if component.cpe:
        found["cpe"] = component.cpe
    if component.licence != "NOASSERTION":
        found["licenses"] = [{"expression": component.licence}]
    return found


def document(name: str, version: str, debian_release: str, entries: Iterable[Entry]) -> str:
    """The same arguments give the same text. Trivy looks up the advisories of Debian's packages
    only if the document names Debian as the operating system."""
    system = {"bom-ref": "debian", "type": "operating-system", "name": "debian",
              "version": debian_release}
    listed = [system, *sorted(entries, key=lambda each: str(each["bom-ref"]))]
    metadata: Entry = {
        "component": {"bom-ref": name, "type": "application", "name": name, "version": version}}
    if time := re.match(COMMIT_TIME, version):
        metadata["timestamp"] = "{}-{}-{}T{}:{}:{}Z".format(*time.groups())
    content = {
        "metadata": metadata, "components": listed,
        "dependencies": [{"ref": name, "dependsOn": [each["bom-ref"] for each in listed]}]}
    head = {"bomFormat": "CycloneDX", "specVersion": "1.5", "version": 1,
            "serialNumber": uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(content)).urn}
    return json.dumps(head | content, indent=1) + "\n"
