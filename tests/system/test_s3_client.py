"""The S3 client against a real server, and against a proxy that spoils that server's answers."""
import base64
import calendar
import email.utils
import hashlib
import os
import pathlib
import random
import signal
import subprocess
import tempfile
import threading
import time
import unittest
import urllib.parse

import harness  # noqa: F401  (it finds the fixtures)
from fixtures import BINARY_DIR, PATIENCE_S, make_certificate, tied, wait_for
from fixtures.bucket import (KEY_ID, SECRET, FaultyProxy, Reply, S3Server, clean_environment,
                             error_reply)

PROBE = f"{BINARY_DIR}/tests/bucket-probe"
PART = 8 << 20
STORED = Reply(headers={"etag": '"1"'})


def in_turn(*faults, when=lambda request: True):
    """Each matching request meets the next fault, which is a Reply or a function."""
    waiting = list(faults)

    def fault(request):
        step = waiting.pop(0) if waiting and when(request) else None
        return step(request) if callable(step) else step

    return fault


def completes(request):
    return request.command == "POST" and "uploadId" in request.path


def cut_at(length, **headers):
    def fault(request):
        reply = request.forward()
        return Reply(reply.status, reply.body, reply.headers | headers, length)
    return fault


def page(*parts):
    return Reply(body=f"<ListBucketResult>{''.join(parts)}</ListBucketResult>".encode())


class Client(unittest.TestCase):

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(S3Server())
        cls.large = random.randbytes(PART + 1)

    def setUp(self):
        self.proxy = self.enterContext(FaultyProxy(self.server))
        self.dir = self.enterContext(tempfile.TemporaryDirectory())
        self.prefix = self._testMethodName
        self.url, self.env = self.proxy.url(self.prefix), self.proxy.env()

    def probe(self, verb, *words, data=b""):
        done = subprocess.run([PROBE, verb, self.url, *words], input=data, env=self.env,
                              capture_output=True, timeout=PATIENCE_S, check=False)
        for secret in KEY_ID, SECRET:
            self.assertNotIn(secret, done.stderr.decode())
        return done

    def ok(self, *call, **options):
        done = self.probe(*call, **options)
        self.assertEqual((done.returncode, done.stderr), (0, b""))
        return done.stdout

    def fails(self, pattern, *call, **options):
        self.assertRegex(self.probe(*call, **options).stderr.decode(), rf"\A{pattern}.*\n\Z")

    def listed(self, *call):
        return [line.split(" ", 2)[2] for line in self.ok(*call).decode().splitlines()]

    def stored(self, name):
        return self.server.get(f"{self.prefix}/{name}")

    def test_objects_come_back_as_they_were_put(self):
        objects = {"empty": b"", "a b+c%2F&<é>=?#~*": b"odd", "d/one": self.large[:PART],
                   "d/two": self.large}
        for name, data in objects.items():
            self.ok("put", name, data=data)
            self.assertTrue(self.stored(name) == data == self.ok("get", name), name)
        self.server.put(f"{self.prefix}-neighbour/x", b"x")
        rows = [line.split(" ", 2) for line in self.ok("list", "").decode().splitlines()]
        self.assertEqual({name: int(size) for size, _, name in rows},
                         {name: len(data) for name, data in objects.items()})
        self.assertAlmostEqual(int(rows[0][1]), time.time(), delta=3600)
        self.assertEqual(self.listed("list", "d/", "d/one"), ["d/two"])
        self.assertEqual(self.listed("folders", "d"), ["d/"])
        self.ok("delete", *objects, "missing")
        self.assertEqual(self.listed("list", ""), [])
        self.fails("ERR_NOT_FOUND", "get", "empty")

    def test_a_listing_goes_over_all_pages(self):
        def in_pairs(request):
            self.assertEqual(request.forward().status, 200)  # the signature holds
            query = dict(urllib.parse.parse_qsl(request.path.split("?")[1]))
            return self.server.request("GET", query=query | {"max-keys": "2"})

        self.ok("put", *"abcdef")
        self.proxy.fault = in_pairs
        self.assertEqual(self.listed("list", "", "a"), list("bcdef"))
        self.assertEqual(len(self.proxy.seen), 6 + 3)

    def test_nothing_is_overwritten(self):
        self.ok("put", "x", data=b"first")
        self.fails("ERR_EXISTS", "put", "x", data=b"second")
        self.fails("ERR_EXISTS", "put", "x", data=self.large)
        self.assertEqual((self.stored("x"), self.server.unfinished(self.prefix)), (b"first", []))

    def test_a_server_without_conditional_writes_is_asked_once(self):
        refusal = error_reply(501, "NotImplemented")
        self.proxy.fault = lambda request: request.headers["if-none-match"] and refusal
        self.ok("put", "x", "y")
        self.assertEqual(len(self.proxy.seen), 3)

    def test_a_name_is_taken_only_if_the_server_shows_an_object(self):
        refusal = error_reply(412, "PreconditionFailed")
        self.proxy.fault = lambda request: request.headers["if-none-match"] and refusal
        self.ok("put", "x", "y")
        self.assertEqual([method for method, _ in self.proxy.seen], ["PUT", "HEAD", "PUT", "PUT"])
        self.ok("put", "large", data=self.large)
        self.assertTrue(self.stored("large") == self.large)
        self.fails("ERR_EXISTS", "put", "x")
        self.proxy.fault = lambda request: request.command == "PUT" and refusal
        for data in b"", self.large:
            self.fails("ERR_INVALID: .*412", "put", "z", data=data)
        self.proxy.fault = in_turn(refusal, Reply(403))
        self.fails("ERR_PERM: .*HEAD", "put", "z")

    def test_a_full_bucket_is_told_from_other_refusals(self):
        for reply in [Reply(507), error_reply(403, "QuotaExceeded"),
                      error_reply(400, "XMinioAdminBucketQuotaExceeded"),
                      error_reply(403, "AccessDenied", "Forbidden: Bucket size quota is reached"),
                      error_reply(403, "AccessDenied", "Cannot upload, storage cap exceeded.")]:
            self.proxy.fault = in_turn(reply)
            self.fails("ERR_NO_DISK", "put", "x")
        self.proxy.fault = in_turn(error_reply(403, "QuotaExceeded"))
        self.fails("ERR_PERM", "get", "x")

    def test_server_side_encryption_is_asked_for_where_an_object_begins(self):
        def note(request):
            header = "x-amz-server-side-encryption"
            asked.append((request.headers[header], request.headers[f"{header}-aws-kms-key-id"]))
            root = "CompleteMultipartUploadResult"
            return Reply(200, f"<{root}><UploadId>1</UploadId></{root}>".encode(), STORED.headers)

        asked, self.proxy.fault = [], note
        self.ok("put", "x")
        self.url = self.proxy.url(self.prefix, sse="aws:kms", sse_kms_key_id="alias/k")
        self.env["AWS_SESSION_TOKEN"] = "TOKEN"  # so that a request has all headers that it can
        self.ok("put", "x")
        self.ok("put", "x", data=self.large)
        self.assertEqual(asked, [(None, None), *[("aws:kms", "alias/k")] * 2, *[(None, None)] * 3])

    def test_an_upload_begins_with_any_answer_that_has_an_id(self):
        def like_rclone(request):
            return Reply(body=request.forward().body.replace(b"UploadResult", b"Upload"))

        self.proxy.fault = in_turn(Reply(body=b"<html/>"), like_rclone)
        self.ok("put", "x", data=self.large)
        self.assertEqual(self.server.unfinished(self.prefix), [])

    def test_a_later_part_gets_more_attempts(self):
        self.proxy.fault = in_turn(*[error_reply(503, "SlowDown")] * 4,
                                   when=lambda request: "partNumber=2" in request.path)
        self.ok("put", "x", data=self.large)

    def test_an_upload_that_has_begun_outlasts_refused_credentials(self):
        expired, denied = error_reply(400, "ExpiredToken"), error_reply(403, "AccessDenied")
        self.proxy.fault = in_turn(expired)
        self.fails("ERR_PERM", "put", "x", data=self.large)
        self.proxy.fault = in_turn(None, expired, None, denied, None, *[expired] * 4)
        self.ok("put", "x", data=self.large)
        self.assertTrue(self.stored("x") == self.large)

    def test_an_upload_that_has_begun_outlasts_a_credentials_file_that_is_being_written(self):
        def point_to(name):
            os.symlink(name, folder / "new")
            os.replace(folder / "new", folder / "credentials")

        def write_in_turn():
            """Each attempt opens one pipe, and the link moves on before that attempt ends."""
            for name, text, following in ("cut", "[defau", "empty"), ("empty", "", "good"):
                with (folder / name).open("w") as pipe:
                    point_to(following)
                    pipe.write(text)

        folder = pathlib.Path(self.dir)
        (folder / "good").write_text(
            f"[default]\naws_access_key_id={KEY_ID}\naws_secret_access_key={SECRET}\n")
        # The client reads a pipe only once, and recognizes it by its inode. Both pipes stay until
        # the end, because a file system may give the inode of a removed one to the next.
        for name in "cut", "empty":
            os.mkfifo(folder / name)
        point_to("good")
        self.env = clean_environment(AWS_SHARED_CREDENTIALS_FILE=str(folder / "credentials"))
        self.proxy.fault = in_turn(lambda _: point_to("cut"),
                                   when=lambda request: "partNumber=1" in request.path)
        threading.Thread(target=write_in_turn, daemon=True).start()
        self.ok("put", "x", data=self.large)
        self.assertEqual(os.readlink(folder / "credentials"), "good")
        self.assertTrue(self.stored("x") == self.large)

    def test_the_parts_of_a_huge_object_are_a_thousandth_of_it_and_wait_in_a_file(self):
        def note(request):
            if "partNumber" in request.path:
                sizes.append(len(request.body))
                status = pathlib.Path(f"/proc/{child.pid}/status").read_text()
                peaks.append(int(status.split("VmHWM:")[1].split()[0]) << 10)
                self.assertEqual(os.listdir(self.dir), [])
            return error_reply(503, "SlowDown") if len(sizes) == 1 else None

        part, sizes, peaks, data = 80_000_000, [], [], self.large * 10
        self.proxy.fault = note
        env = self.env | {"PROBE_BYTES": str(1000 * part), "PROBE_BESIDE": f"{self.dir}/x"}
        with tied([PROBE, "put", self.url, "x"], env=env, stdin=subprocess.PIPE) as child:
            child.communicate(data, timeout=2 * PATIENCE_S)
        self.assertEqual((child.returncode, sizes), (0, [part, part, len(data) - part]))
        self.assertLess(max(peaks), part)
        self.assertTrue(self.stored("x") == data)

    def test_a_write_whose_answer_is_lost_succeeds(self):
        def lose(request):
            request.forward()
            request.drop()

        self.proxy.fault = in_turn(lose)
        self.ok("put", "small", data=b"x")
        self.proxy.fault = in_turn(lose, when=completes)
        self.ok("put", "large", data=self.large)
        self.assertTrue(self.stored("large") == self.large)

    def test_a_conflict_repeats_a_put_but_ends_a_multipart_upload(self):
        conflict = error_reply(409, "ConditionalRequestConflict")
        self.proxy.fault = in_turn(conflict)
        self.ok("put", "small", data=b"x")
        self.proxy.fault = in_turn(conflict, when=completes)
        self.fails("ERR_IO", "put", "large", data=self.large)
        self.assertEqual(self.server.unfinished(self.prefix), [])
        self.ok("put", "large", data=self.large)

    def test_passing_faults_are_retried(self):
        def damaged_on_its_way(request):
            sums.update(request.headers)
            return error_reply(400, "BadDigest")

        sums = {}
        self.proxy.fault = in_turn(error_reply(503, "SlowDown"), damaged_on_its_way)
        self.ok("put", "x", data=b"x")
        self.assertEqual((self.stored("x"), len(self.proxy.seen)), (b"x", 3))
        self.assertEqual(base64.b64decode(sums["content-md5"]), hashlib.md5(b"x").digest())
        self.assertEqual(sums["x-amz-content-sha256"], hashlib.sha256(b"x").hexdigest())

    def test_an_error_inside_a_200_is_no_success(self):
        late = b"  \n<?xml version='1.0'?><Error><Code>InternalError</Code></Error>"
        self.proxy.fault = in_turn(Reply(body=late), Reply(body=b"  "), when=completes)
        self.ok("put", "x", data=self.large)
        self.assertTrue(self.stored("x") == self.large)

    def test_a_server_that_is_no_bucket_gives_no_success(self):
        self.proxy.fault = in_turn(Reply(body=b"<html>Welcome</html>"))
        self.ok("put", "x", data=b"x")
        self.assertEqual(self.stored("x"), b"x")
        for reply in Reply(body=b"<html/>"), page(" " * (9 << 20)):
            self.proxy.fault = in_turn(reply)
            self.assertEqual(self.listed("list", ""), ["x"])
        self.proxy.fault = lambda request: Reply(404, b"Not found")
        self.fails("ERR_INVALID: .*404", "get", "x")
        self.fails("ERR_INVALID: .*404", "delete", "x")

    def test_a_listing_is_whole_and_stays_below_its_prefix(self):
        more = "<IsTruncated>true</IsTruncated>"
        for reply in page(more), page(more, "<NextContinuationToken>1</NextContinuationToken>"):
            self.proxy.fault = lambda request: reply
            self.fails("ERR_IO: .*cut short", "list", "")
        keys = "other/a", f"{self.prefix}/b", f"{self.prefix}/a+%2B"
        reply = page(*(f"<Contents><Key>{key}</Key><Size>1</Size></Contents>" for key in keys),
                     "<EncodingType>url</EncodingType>")
        self.assertEqual(self.listed("list", "a"), ["a +"])

    def test_a_broken_download_resumes(self):
        data = self.large[:100000]
        self.ok("put", "x", data=data)
        self.proxy.fault = cut_at(15000)
        self.assertTrue(self.ok("get", "x") == data)
        whole = self.server.request("GET", f"{self.prefix}/x")
        self.proxy.fault = in_turn(cut_at(15000), whole)
        self.assertTrue(self.ok("get", "x") == data)
        self.proxy.fault = in_turn(cut_at(15000, etag='"former"'))
        self.fails("ERR_IO: .*replaced", "get", "x")

    def test_a_stalled_server_is_given_up(self):
        self.proxy.fault = lambda request: request.stall()
        self.url = self.proxy.url(self.prefix, timeout="10ms")
        self.fails("ERR_TIMEOUT: PUT s3://backups/.*/x: the server stalled", "put", "x")

    def stalled_upload(self):
        self.proxy.fault = lambda request: "partNumber=2" in request.path and request.stall()
        self.proxy.seen.clear()
        path = pathlib.Path(self.dir, "input")
        path.write_bytes(self.large)
        with path.open("rb") as source:
            child = tied([PROBE, "put", self.proxy.url(self.prefix, timeout="1h"), "x"],
                         env=self.env, stdin=source, stderr=subprocess.PIPE)
        wait_for(lambda: any("partNumber=2" in path for _, path in self.proxy.seen))
        return self.enterContext(child)

    def test_an_upload_that_waits_for_its_credentials_file_can_be_canceled(self):
        def spoil(request):
            if "partNumber=1" in request.path:
                path.unlink()
                os.mkfifo(path)

        path = pathlib.Path(self.dir, "credentials")
        path.write_text(f"[default]\naws_access_key_id={KEY_ID}\naws_secret_access_key={SECRET}\n")
        self.env = clean_environment(AWS_SHARED_CREDENTIALS_FILE=str(path))
        self.proxy.fault = spoil
        pathlib.Path(self.dir, "input").write_bytes(self.large)
        with pathlib.Path(self.dir, "input").open("rb") as source:
            child = self.enterContext(tied([PROBE, "put", self.url, "x"], env=self.env,
                                           stdin=source, stderr=subprocess.PIPE))
        wait_for(path.is_fifo)
        with path.open("w"):  # returns when an attempt reads the pipe, and later ones find no file
            path.unlink()
        child.send_signal(signal.SIGUSR1)
        self.assertIn(b"ERR_CANCELED", child.communicate(timeout=PATIENCE_S)[1])

    def test_a_canceled_upload_leaves_nothing(self):
        child = self.stalled_upload()
        child.send_signal(signal.SIGUSR1)
        self.assertIn(b"ERR_CANCELED", child.communicate(timeout=PATIENCE_S)[1])
        wait_for(lambda: not self.server.unfinished(self.prefix))
        self.assertEqual(self.server.names(self.prefix), [])

    def test_the_parts_of_a_killed_upload_are_dropped_when_they_are_old(self):
        def began_long_ago(request):
            reply = request.forward()
            date = b"<Upload><Initiated>2020-01-01T00:00:00.000Z</Initiated>"
            return Reply(reply.status, reply.body.replace(b"<Upload>", date))

        self.stalled_upload().kill()
        self.ok("drop", "", "3600")
        self.proxy.fault = began_long_ago
        self.ok("drop", "y", "3600")
        self.assertEqual(self.server.unfinished(self.prefix), [f"{self.prefix}/x"])
        self.ok("drop", "", "3600")
        self.assertEqual(self.server.unfinished(self.prefix), [])

    def test_a_wrong_clock_is_made_up_for(self):
        def two_hours_ahead(request):
            now = time.time() + 7200
            sent = calendar.timegm(time.strptime(request.headers["x-amz-date"], "%Y%m%dT%H%M%SZ"))
            date = email.utils.formatdate(now, usegmt=True)
            return STORED if abs(now - sent) < 900 else error_reply(403, "Skewed", date=date)

        self.proxy.fault = two_hours_ahead
        self.ok("put", "x", "y")
        self.assertEqual(len(self.proxy.seen), 3)

    def test_a_redirect_changes_the_region_and_never_the_host(self):
        with FaultyProxy(self.server) as other:
            moved = error_reply(301, "PermanentRedirect", x_amz_bucket_region="eu-west-2",
                                location=f"http://127.0.0.1:{other.port}/")
            self.proxy.fault = lambda r: "/eu-west-2/" not in r.headers["authorization"] and moved
            self.ok("put", "x", "y")
            self.assertEqual(len(self.proxy.seen), 3)
            self.proxy.fault = lambda request: moved
            self.fails("ERR_INVALID: .*PermanentRedirect", "put", "z")
            self.assertEqual(other.seen, [])

    def test_the_bucket_can_be_in_the_host_name(self):
        self.url = self.proxy.url(self.prefix, endpoint=f"http://localhost:{self.proxy.port}",
                                  addressing="virtual")
        self.ok("put", "x", data=b"x")
        self.assertEqual(self.proxy.seen, [("PUT", f"/{self.prefix}/x")])
        self.assertEqual((self.stored("x"), self.listed("list", "")), (b"x", ["x"]))

    def test_the_certificate_is_verified(self):
        authority = make_certificate(f"{self.dir}/ca", "/CN=ca")
        stem = make_certificate(f"{self.dir}/s3", "/CN=s3", authority,
                                ["subjectAltName=IP:127.0.0.1"])
        with FaultyProxy(self.server, certificate=stem) as secure:
            self.url = secure.url(self.prefix)
            self.fails("ERR_INVALID: .*certificate", "put", "x")
            self.env["AWS_CA_BUNDLE"] = f"{authority}.crt"
            self.ok("put", "x")
            self.url = secure.url(self.prefix, endpoint=f"https://localhost:{secure.port}")
            self.fails("ERR_INVALID: .*name", "put", "y")

    def test_refusals_are_named_and_not_repeated(self):
        self.env["AWS_SECRET_ACCESS_KEY"] = "wrong"
        self.fails("ERR_PERM: .*SignatureDoesNotMatch", "put", "x")
        self.env = self.proxy.env(AWS_SESSION_TOKEN="TOKEN")
        self.proxy.fault = lambda request: error_reply(
            400, "ExpiredToken", request.headers["x-amz-security-token"])
        self.fails(r"ERR_PERM: .*ExpiredToken \(HTTP status 400\)$", "put", "x")
        self.env = clean_environment()
        self.fails("ERR_PERM: .*no credentials", "put", "x")
        self.assertEqual(len(self.proxy.seen), 2)
        self.env, self.proxy.fault = self.proxy.env(), None
        self.url = self.url.replace("backups", "absent")
        self.fails("ERR_INVALID: .*NoSuchBucket", "list", "")

    def test_rotated_credentials_are_used_at_once(self):
        def save(key_id):
            text = f"[default]\naws_access_key_id={key_id}\naws_secret_access_key={SECRET}\n"
            pathlib.Path(self.dir, "credentials").write_text(text)
            return STORED

        save("former")
        self.env = clean_environment(AWS_SHARED_CREDENTIALS_FILE=f"{self.dir}/credentials")
        self.proxy.fault = in_turn(lambda request: save(KEY_ID))
        self.ok("put", "x", "y")
        self.assertEqual(self.server.names(self.prefix), [f"{self.prefix}/y"])


if __name__ == "__main__":
    unittest.main()
