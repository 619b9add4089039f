"""Requests on lasting connections, and lists and events of every form as plain objects."""
import base64
import collections
import http.client
import json
import zlib

GZIP = zlib.MAX_WBITS + 16


class Connection(http.client.HTTPSConnection):
    """To the server of a harness.Client. It stays on one of that server's loops."""

    def __init__(self, client):
        super().__init__(client.host, client.port, timeout=client.seconds, context=client.context)
        self.token = client.token

    def open(self, method, path, body=None, headers=None):
        subtype = "merge-patch+json" if method == "PATCH" else "json"
        self.request(method, path, body and json.dumps(body), {
            "Authorization": f"Bearer {self.token}", "Content-Type": f"application/{subtype}",
            **(headers or {})})
        return self.getresponse()

    def call(self, *request):
        """Returns the status code and the bytes of the body."""
        response = self.open(*request)
        data = response.read()
        if response.headers["Content-Encoding"]:
            data = zlib.decompress(data, GZIP)
        return response.status, data


class Message:
    """Protobuf whose fields are numbers, strings and messages."""

    def __init__(self, data):
        self.data, self.at, self.fields = data, 0, collections.defaultdict(list)
        while self.at < len(data):
            tag, value = self.take_number(), self.take_number()
            if tag & 7 == 2:
                value = data[self.at:self.at + value]
                self.at += len(value)
            self.fields[tag >> 3].append(value)

    def take_number(self):
        byte = self.data[self.at]
        self.at += 1
        return byte if byte < 128 else byte - 128 + (self.take_number() << 7)

    def raw(self, number):
        return b"".join(self.fields[number])

    def text(self, number):
        return self.raw(number).decode()

    def pairs(self, number):
        return {entry.text(1): entry.text(2) for entry in map(Message, self.fields[number])}


def unwrapped(data):
    return Message(Message(data.removeprefix(b"k8s\0")).raw(2))


def item_of(query, message):
    metadata = Message(message.raw(1))
    item = {"metadata": {
        "name": metadata.text(1), "namespace": metadata.text(3), "uid": metadata.text(5),
        "resourceVersion": metadata.text(6), "labels": metadata.pairs(11),
        "annotations": metadata.pairs(12)}}
    if query.resource == "configmaps":
        item["data"] = message.pairs(2)
    elif query.resource == "secrets":
        item["data"] = {entry.text(1): base64.b64encode(entry.raw(2))
                        for entry in map(Message, message.fields[2])}
    return item


def rows_of(table):
    return [{**row["object"], "cells": row["cells"]} for row in table["rows"] or []]


def decode_list(query, data):
    """Returns the revision, the token for the next page, and the items."""
    if query.protobuf:
        message = unwrapped(data)
        metadata = Message(message.raw(1))
        items = [item_of(query, Message(item)) for item in message.fields[2]]
        return int(metadata.text(2)), metadata.text(3), items
    page = json.loads(data)
    items = rows_of(page) if query.shape == "Table" else page["items"] or []
    return int(page["metadata"]["resourceVersion"]), page["metadata"].get("continue", ""), items


def decode_event(query, frame):
    if not query.protobuf:
        event = json.loads(frame)
        item = event["object"]
        if item.get("kind") == "Table" and item["rows"]:
            return event["type"], rows_of(item)[0]
        return event["type"], item
    event = Message(frame[4:])
    message = unwrapped(Message(event.raw(2)).raw(1))
    if event.text(1) == "ERROR":
        return "ERROR", {"code": message.fields[6][0], "message": message.text(3)}
    return event.text(1), item_of(query, message)


def events_of(query, response):
    """Yields the type and the item of each event."""
    inflater = zlib.decompressobj(GZIP) if response.headers["Content-Encoding"] else None
    data = b""
    while piece := response.read1(1 << 16):
        data += inflater.decompress(piece) if inflater else piece
        while True:
            size = 4 + int.from_bytes(data[:4], "big") if query.protobuf else data.find(b"\n") + 1
            if not 0 < size <= len(data):
                break
            yield decode_event(query, data[:size])
            data = data[size:]
    assert not data, f"{query}: the watch ends inside an event"
