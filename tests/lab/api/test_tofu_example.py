"""Applies the example of the OpenTofu provider, with a real Debian in its guests."""

import hashlib
import json
import shutil

from lab.support import cloud_guest, image_server

from labkit.layout import KERNEL_OPTIONS
from labkit.tofu import PROVIDER, Tofu, objects


def test_example_gives_logins_and_leaves_nothing(cluster, tmp_path, tmp_path_factory):
    image = cloud_guest.image(tmp_path_factory.mktemp("debian"))
    key, tofu = cloud_guest.new_key(tmp_path / "key"), Tofu(cluster, tmp_path)
    shutil.copy(PROVIDER / "example/main.tf", tofu.directory)
    # The lab's image is raw, and has no kernel.
    boot = {"type": "pv", "kernel": f"{image.parent}/kernel", "ramdisk": f"{image.parent}/initrd",
            "extra": f"{KERNEL_OPTIONS} root=/dev/vda rw"}
    override = {"resource": {"gantry_template": {"debian": {"format": "raw", "settings": boot}}}}
    (tofu.directory / "override.tf.json").write_text(json.dumps(override))
    with image.open("rb") as file:
        tofu.environment["TF_VAR_image_sha256"] = hashlib.file_digest(file, "sha256").hexdigest()
    tofu.environment.update(TF_VAR_image_url=f"{image_server.HTTP}/{image.name}", TF_VAR_ssh_key_file=f"{key}.pub")
    tofu.run("init")
    with image_server.serving(cluster.lab, image.parent):
        tofu.converge()

    addresses = json.loads(tofu.run("output", "-json", "addresses"))
    assert list(addresses) == ["web1", "web2"]
    gateway = cluster.json("net", "list")[0]["gateway"]
    for name, address in addresses.items():
        assert cloud_guest.wait_identity(cluster, address, key, host=gateway)["name"] == name
    sectors = cloud_guest.ssh(cluster, address, key, "cat /sys/block/vd[ab]/size", gateway).stdout.split()
    assert [int(count) * 512 for count in sectors] == [8 << 30, 1 << 30]
    tofu.destroy()
    assert objects(cluster) == set()
