"""A repository in a bucket with object locks, and somebody who has its access key and wants to destroy the backups."""

import re
import subprocess
import time

import pytest

from labkit.backup_program import BackupError
from labkit.lock_server import ACCESS_KEY, SECRET_KEY, lock_server
from test_backup_program import DOMAIN, World


class Bucket:
    """Requests to the server by somebody who has the key."""

    def __init__(self, port):
        self.port = port

    def request(self, method, path, *options):
        signed = ["curl", "-sf", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{ACCESS_KEY}:{SECRET_KEY}"]
        url = f"http://127.0.0.1:{self.port}/{path}"
        return subprocess.run([*signed, "-X", method, *options, url], check=True, capture_output=True, text=True).stdout

    def names(self, bucket):
        return re.findall("<Key>([^<]*)</Key>", self.request("GET", f"{bucket}?marker=&prefix="))


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "server").mkdir()
    with lock_server(tmp_path / "server") as port:
        one = Bucket(port)
        one.request("PUT", "plain")
        one.request("PUT", "locked", "-H", "x-amz-bucket-object-lock-enabled: true")
        yield one


def in_bucket(tmp_path, bucket, name, **more):
    world = World(tmp_path)
    url = f"s3://127.0.0.1:{bucket.port}/{name}"
    keys = {"access_key": ACCESS_KEY, "secret_key": SECRET_KEY, "http": 1}
    world.repository = {**world.repository, "url": url, **keys, **more}
    return world


def test_bucket_without_object_lock_is_rejected(tmp_path, bucket):
    world = in_bucket(tmp_path, bucket, "plain", lock_days=30)
    with pytest.raises(BackupError, match="lock"):
        world.run("PROBE")
    world.repository["lock_days"] = 0
    world.run("PROBE")
    world.repository["lock_days"] = 30
    with pytest.raises(BackupError, match="cannot be changed"):
        world.run("PROBE")


def test_locked_backups_are_recoverable_after_s3_deletion_and_overwrite(tmp_path, bucket):
    world = in_bucket(tmp_path, bucket, "locked", lock_days=30)
    world.run("PROBE")
    now_ms = int(time.time() * 1000)
    made = world.backup(now_ms)
    assert int(made["locked_until_ms"][0]) >= now_ms + 30 * 86400_000
    before = world.copy("before")
    with pytest.raises(BackupError, match="locks backups for 30 days"):
        world.run("DELETE", backup={"domain_uuid": DOMAIN, "time_ms": now_ms})

    time.sleep(2)  # the server's times have seconds
    since_ms = int(time.time() * 1000)
    time.sleep(2)
    names = [name for name in bucket.names("locked") if not name.startswith("probe/")]
    assert any(name.startswith("chunks/") for name in names)
    for name in names[::2]:
        bucket.request("DELETE", f"locked/{name}")
    for name in names[1::2]:
        bucket.request("PUT", f"locked/{name}", "-d", "nothing", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
    with pytest.raises(BackupError):
        world.run("VERIFY")

    recovered = world.run("RECOVER", since_ms=since_ms)[-1]["recovered"][0]
    assert int(recovered) == len(names)
    assert world.listed() == [now_ms]
    assert world.restored(now_ms).read_bytes() == before.read_bytes()


def test_key_of_locked_repository_is_changed_and_recovered_from_an_intruder(tmp_path, bucket):
    world = in_bucket(tmp_path, bucket, "locked", lock_days=30)
    world.run("PROBE")
    now_ms = int(time.time() * 1000)
    world.backup(now_ms)
    before = world.copy("before")
    own, intruders = b"o" * 32, b"i" * 32
    world.run("CHANGE_KEY", new_key=own)
    world.repository["key"] = own
    (keys,) = [name for name in bucket.names("locked") if name.startswith("keys/")]
    assert "COMPLIANCE" in bucket.request("GET", f"locked/{keys}?retention=")

    time.sleep(2)  # the server's times have seconds
    since_ms = int(time.time() * 1000)
    world.run("CHANGE_KEY", new_key=intruders)
    world.repository["key"] = intruders
    world.backup(now_ms + 1)
    world.repository["key"] = own
    with pytest.raises(BackupError, match="key was replaced"):
        world.run("PROBE")
    world.run("RECOVER", since_ms=since_ms)
    assert world.restored(now_ms).read_bytes() == before.read_bytes()
