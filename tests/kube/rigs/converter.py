"""A conversion webhook that can be down. In the version v2, spec.text is called spec.body."""
import base64
import json
import pathlib

from rigs.mock_server import MockServer

TEXT_FIELDS = {"v1": "text", "v2": "body"}


def text_field(api_version):
    return TEXT_FIELDS[api_version.rpartition("/")[2]]


def converted(item, api_version):
    names = {text_field(item["apiVersion"]): text_field(api_version)}
    result = {**item, "apiVersion": api_version}
    if "spec" in item:
        result["spec"] = {names.get(key, key): value for key, value in item["spec"].items()}
    return result


class Converter(MockServer):
    """`conversion` belongs into the spec of a definition."""

    def __init__(self, plane):
        super().__init__(certificate=f"{plane.dir}/api")
        self.is_down, self.respond = False, self.convert
        authority = base64.b64encode(pathlib.Path(f"{plane.ca}.crt").read_bytes()).decode()
        self.conversion = {"strategy": "Webhook", "webhook": {
            "conversionReviewVersions": ["v1"],
            "clientConfig": {"url": f"https://127.0.0.1:{self.port}/", "caBundle": authority}}}

    def convert(self, call):
        if self.is_down:
            call.reply(b"restarting", 500)
            return
        review = json.loads(call.body)
        request = review.pop("request")
        items = [converted(item, request["desiredAPIVersion"]) for item in request["objects"]]
        call.reply({**review, "response": {
            "uid": request["uid"], "result": {"status": "Success"}, "convertedObjects": items}})
