"""Tests attempts to exceed one's rights: at clusterd's socket with ctl_poke.c, which sends what clusterctl never
would, and over HTTPS. The requests only probe Gantry's own checks."""

import json
import os
import select
import time
from subprocess import PIPE, STDOUT

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, Cluster, wait_until
from labkit.codes import finding_kinds
from test_api import Api

PATH = "/run/secret/key"  # of a host; nothing is there
UUIDS = {name: f"5ec0de00-0000-4000-8000-00000000000{i}" for i, name in enumerate(("victim", "mine", "new"))}


class User:
    """Shows his token to hostA's clusterd, as a local user without any other right."""

    def __init__(self, cluster, name, *grants):
        self.cluster, self.name = cluster, name
        cluster.ctl("user", "create", name, "--no-password")
        for role, *where in grants:
            cluster.ctl("grant", name, role, *where)
        self.token = cluster.ctl("token", "create", f"{name}-t", "--user", name).stdout.strip()

    def poke(self, *bodies):
        """All in one write. The answers, in the order of the questions; None: clusterd has hung up."""
        lines = [json.dumps({"id": i, **body}) for i, body in enumerate([{"present": {}}, *bodies])]
        tool = self.cluster.lab.build / "tests" / "lab" / "ctl_poke"
        output = self.cluster.lab.exec("hostA", [tool, self.token], input="\n".join(lines) + "\n", check=False)
        assert output.returncode in (0, 3), output.stderr
        replies = {int(reply.get("id", 0)): reply for reply in map(json.loads, output.stdout.splitlines())}
        return [replies.get(i) for i in range(1, len(lines))]

    def propose(self, *commands):
        """(status, text) of each command: ("ok", ...) if it was carried out."""
        return [outcome(reply) for reply in self.poke(*({"propose": {"command": c}} for c in commands))]

    def must(self, *commands):
        for status, text in self.propose(*commands):
            assert status == "ok", text


def outcome(reply):
    output = (reply or {}).get("error") or (reply or {}).get("result", {}).get("result")
    return (output.get("status", "ok"), output.get("text", "")) if output is not None else ("hung up", "")


def spec(name, **more):
    return {"name": name, "uuid": UUIDS[name], "memory_bytes": 64 << 20, "vcpus": 1, "type": "hvm", **more}


def create(name, **more):
    return {"domain_create": {"spec": spec(name, **more)}}


def volume(name):
    return {"vdev": "xvda", "pool": POOL, "volume": name, "format": "raw"}


@pytest.fixture(scope="module")
def cluster():
    """A running domain, `mine`, and its neighbour."""
    with make_lab("thief", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.ctl("vol", "create", f"{POOL}/v", "1M", "--format", "raw")
        cluster.ctl("net", "create", "lan", "isolated")
        cluster.boss = User(cluster, "boss", ["admin"])
        cluster.boss.must(create("victim"), create("mine"))
        yield cluster


@pytest.fixture(scope="module")
def boss(cluster):
    return cluster.boss


@pytest.fixture(scope="module")
def mallory(cluster):
    return User(cluster, "mallory", ["admin", "--domain", "mine"])


def everything_about(name):
    """A command or question of each kind that names a domain."""
    nic = {"mac": "00:16:3e:00:00:09", "bridge": "lan"}
    commands = [
        {"domain_goal": {"domain": name, "goal": "stopped", "how": "destroy"}},
        {"domain_start": {"domain": name}},
        {"domain_rename": {"domain": name, "name": "taken"}},
        {"domain_change": {"domain": name, "vcpus": 2}},
        {"domain_change": {"domain": name, "attach_nic": nic}},
        {"domain_edit": {"domain": name, "seen": spec("victim"), "spec": spec("victim", vcpus=2)}},
        {"domain_pin": {"domain": name, "all": True, "hard": "0"}},
        {"xenstore_data_set": {"domain": name, "key": "role", "value": "taken"}},
        {"domain_sched": {"domain": name, "weight": 1}},
        {"domain_next_host": {"domain": name, "host": "hostB"}},
        {"live_update_start": {"domain": name}},
        {"domain_save": {"domain": name, "pool": POOL}},
        {"domain_restore": {"image": name}},
        {"domain_clone": {"source": name, "clones": [spec("new")]}},
        {"template_create": {"domain": name, "name": "taken"}},
        {"snapshot_create": {"domain": name, "name": "s"}},
        {"snapshot_revert": {"domain": name, "name": "s"}},
        {"backup_create": {"domain": name}},
        {"migrate_start": {"domain": name, "destination": "hostB"}},
        {"ha_set": {"domain": name, "policy": {"priority": 1}}},
        {"label_set": {"domain": name, "labels": ["a=b"]}},
        {"grant_set": {"user": "mallory", "domain": name, "grant": {"role": "admin"}}},
        {"domain_undefine": {"domain": name}},
    ]
    return [
        *({"propose": {"command": command}} for command in commands),
        {"console_open": {"domain": name}},
        {"domain_act": {"domain": name, "guest_command": "reset"}},
        {"migrate_check": {"domain": name}},
        {"plan_request": {"query": "live_update", "name": name}},
        *({"repository_request": {"verb": verb, "repository": "nas", "domain": name, "time_ms": 1}}
          for verb in ("list", "show", "verify", "delete")),
        {"model_request": {"kinds": ["domain"], "secrets_of": name}},
    ]


def test_domain_scoped_user_cannot_affect_other_domains(cluster, mallory):
    """Nor by giving his the other one's ID or uuid as a name, or by changing names behind an allowed command."""
    victim = cluster.domain("victim")
    names = ["victim", str(victim["id"]), UUIDS["victim"]]
    for name in names:
        for query, reply in zip(everything_about(name), mallory.poke(*everything_about(name)), strict=True):
            assert outcome(reply)[0] in ("no_such", "permission"), (query, reply)
        rename = {"domain_rename": {"domain": "mine", "name": name}}
        swap = {"domain_rename": {"domain": name, "name": "mine"}}
        destroy = {"domain_undefine": {"domain": name}}
        assert "ok" not in [status for status, _ in mallory.propose(rename, swap, destroy)]
    (status, text), *_ = mallory.propose({"domain_rename": {"domain": "mine", "name": "own"}})
    assert status == "ok", text
    mallory.must({"domain_rename": {"domain": "own", "name": "mine"}})
    seen = mallory.poke({"model_request": {"kinds": ["domain"]}})[0]["model"]["model"]["domains"]
    assert [domain["spec"]["name"] for domain in seen] == ["mine"]
    assert cluster.domain("victim") == victim


# What QEMU or nft would read as more than a value. {"field": value} of a specification.
TRICKS = [
    {"machine": f"pc-q35-7.2,kernel={PATH},append=panic=0"},
    {"cpu_model": f"max -kernel {PATH}"},
    {"accel": f"tcg,kernel={PATH}"},
    {"vga": "std -S"},
    {"boot_order": f"c,splash={PATH}"},
    {"firmware": "bios,readonly=off"},
    {"displays": [{"vnc": True, "vnc_listen": "127.0.0.1:0,password=off,tls-creds=x"}]},
    {"displays": [{"vnc": True, "keymap": "../../run/secret/key"}]},
    {"displays": [{"vnc": True, "vnc_password": "a\nb"}]},
    {"nics": [{"mac": f'x}}\ninclude "{PATH}"\n#', "bridge": "lan"}]},
    {"nics": [{"mac": "00:16:3e:00:00:08", "bridge": "lan", "ip": "10.0.0.1 } ; flush ruleset"}]},
    {"nics": [{"mac": "00:16:3e:00:00:08", "bridge": "lan", "ifname": 'x" accept #'}]},
    {"nics": [{"mac": "00:16:3e:00:00:08", "bridge": "lan", "model": "virtio,romfile=x"}]},
    {"disks": [{**volume("v"), "vdev": "xvda,file=x"}]},
    {"disks": [{**volume("../../v")}]},
    {"cpus": ["0; reboot"]},
    {"name": "-S"},
    {"uuid": "../../etc"},
]


def test_user_input_cannot_inject_qemu_or_nft_syntax(cluster, boss):
    """Whoever may do everything is refused as well: so it is not for want of a right. By all doors."""
    api = Api(cluster, "hostA", boss.token)
    wait_until("it answers", lambda: api.send("GET", "/api/v1/hosts").stdout.startswith("200"), 30, 1)
    seen = api.get("domains/mine")["spec"]
    for trick in TRICKS:
        bad = {**spec("new"), **trick}
        edit = {"domain_edit": {"domain": "mine", "seen": seen, "spec": {**seen, **trick}}}
        clone = {"domain_clone": {"source": "mine", "clones": [{**bad, "disks": []}]}}
        commands = [{"domain_create": {"spec": bad}}, edit, *([] if "disks" in trick else [clone])]
        for status, text in boss.propose(*commands):
            fixed = "its UUID" in text or "cannot change its name" in text
            assert status == ("constraint" if fixed else "bad_data"), (trick, status, text)
    for trick in (TRICKS[0], TRICKS[9]):
        status, problem = api.request("POST", "domains", {"spec": {**spec("new"), **trick}, "start": False})
        assert status == 400, problem
    status, problem = api.request("POST", "domains/mine/change", {"attach_nic": TRICKS[9]["nics"][0]})
    assert status == 400, problem
    boss.must(create("new"))
    boss.must({"domain_undefine": {"domain": "new"}})


def test_command_with_invalid_utf8_is_rejected_and_domain_still_starts(cluster, boss):
    """It is in no model and with no agent: the domain starts afterwards."""
    for body in (
        {"domain_change": {"domain": "mine", "attach_nic": {"mac": "\u0080", "bridge": "lan"}}},
        {"domain_goal": {"domain": "mine", "goal": "stopped", "how": "\u0080"}},
        {"snapshot_create": {"domain": "mine", "name": "\u0080"}},
    ):
        assert boss.propose(body)[0][0] != "ok"
    boss.must({"domain_start": {"domain": "mine"}})
    cluster.wait_state("mine", "running")


def test_oversized_domain_spec_is_rejected_and_domains_stay_destroyable(cluster, boss, mallory):
    """Of each text that his commands may have: what he leaves in the cluster's state stays small."""
    much = "x" * 400_000
    nic = {"mac": "00:16:3e:00:00:07", "bridge": "lan"}
    long = [
        {"domain_change": {"domain": "mine", "attach_nic": {**nic, "gatewaydev": much}}},
        {"domain_change": {"domain": "mine", "attach_disk": {**volume("v"), "backend": much}}},
        {"domain_edit": {"domain": "mine", "seen": spec("mine"), "spec": spec("mine", cmdline=much)}},
        {"domain_pin": {"domain": "mine", "all": True, "hard": much}},
        {"xenstore_data_set": {"domain": "mine", "key": "k", "value": much}},
        {"xenstore_data_set": {"domain": "mine", "key": much}},
        {"ha_set": {"domain": "mine", "policy": {"ready_by": "port", "ready_port": 1, "ready_address": much}}},
        {"migrate_start": {"domain": "mine", "destination": "hostB", "why": much}},
        {"migrate_start": {"domain": "mine", "destination": "hostB", "options": {"isos": ["x" * 1000] * 400}}},
        {"volume_create": {"volume": {"pool": POOL, "name": "t", "size_bytes": 512, "snapshot_tags": ["x"] * 9000}}},
        {"snapshot_create": {"domain": "mine", "name": much}},
        {"volume_create": {"volume": {"pool": POOL, "name": "long", "size_bytes": 1 << 20, "sha256": much}}},
    ]
    for command in long:
        for user in (boss, mallory):
            status, text = user.propose(command)[0]
            assert status in ("bad_data", "permission", "no_such"), (list(command), user.name, status, text)
    data = {"xenstore_data_set": {"domain": "mine", "key": "k", "value": "v"}}
    assert mallory.propose({**data, "client": much, "seq": 1})[0][0] == "bad_data"
    assert len(json.dumps(cluster.json("list"))) < 100_000
    found = cluster.ctl("cluster", "verify", "-o", "json", check=False)
    assert "quorum-margin" in finding_kinds(found), "it sees the whole state"
    cluster.ctl("destroy", "mine")
    cluster.wait_state("mine", "stopped")


def test_host_files_and_scripts_in_domain_spec_need_cluster_permission(cluster):
    """Whoever may make and change domains everywhere, but has no more, reaches no file, program or bridge of a host."""
    cluster.ctl("role", "create", "maker", "view", "create", "operate", "change", "network")
    maker = User(cluster, "maker", ["maker"])
    nic = {"mac": "00:16:3e:00:00:06"}
    for own in (
        {"disks": [{"vdev": "xvda", "path": PATH, "format": "raw"}]},
        {"disks": [{"vdev": "hdc", "path": PATH, "cdrom": True, "readonly": True}]},
        {"disks": [{**volume("v"), "script": PATH}]},
        {"disks": [{"vdev": "xvda", "path": "r0", "script": "block-drbd"}]},
        {"nics": [{**nic, "bridge": "lan", "script": "vif-route"}]},
        {"kernel": PATH},
        {"kernel": PATH, "ramdisk": PATH},
        {"firmware": PATH},
        {"bootloader": PATH, "type": "pv"},
        {"uefi_vars": PATH},
        {"uefi_vars_of": UUIDS["victim"]},
        {"nics": [{**nic, "bridge": "docker0"}]},
        {"nics": [{**nic, "bridge": "lan", "vlan": "7"}]},
        {"nics": [{**nic, "bridge": "lan", "gatewaydev": "eth0"}]},
        {"nics": [{**nic, "bridge": "lan", "script": PATH}]},
        {"nics": [{**nic, "bridge": "lan", "ifname": "eth7"}]},
    ):
        edit = {"domain_edit": {"domain": "mine", "seen": spec("mine"), "spec": {**spec("mine"), **own}}}
        commands = [create("new", **own), edit]
        commands += [{"domain_change": {"domain": "mine", "attach_disk": disk}} for disk in own.get("disks", [])]
        commands += [
            {"domain_change": {"domain": "mine", "attach_nic": interface}} for interface in own.get("nics", [])
        ]
        for command, (status, text) in zip(commands, maker.propose(*commands), strict=True):
            assert status == "permission" and "right 'cluster'" in text, (command, status, text)
    maker.must(create("new", disks=[volume("v")], nics=[{**nic, "bridge": "lan"}]))
    maker.must({"domain_undefine": {"domain": "new"}})


def test_migration_requires_permission_on_destination_pool(cluster, mallory):
    for query in ("migrate_check", "migrate_start"):
        body = {query: {"domain": "mine", "destination": "hostB", "options": {"storage": POOL}}}
        reply = mallory.poke(body if query == "migrate_check" else {"propose": {"command": body}})[0]
        assert outcome(reply)[0] == "no_such", reply


def test_metrics_role_can_read_only_metrics(cluster):
    scraper = User(cluster, "prometheus", ["scraper"])
    kinds = ["settings", "host", "pool", "task", "domain", "image", "snapshot", "volume", "event"]
    requested = {"metrics": True, "events": True}
    for more in ({"access": True}, {"fence_secrets": True}, {"secrets_of": "mine"}):
        assert outcome(scraper.poke({"model_request": {**requested, **more}})[0])[0] == "permission"
    pages = {**requested, "kinds": kinds, "host_facts": True}
    for reply in scraper.poke({"model_request": requested}, {"model_request": pages}):
        text = json.dumps(reply)
        assert "hostB" in text, "it has the numbers"
        for secret in ("fence_lab", "10.79.0.", "nfs://", "user-added", "mallory"):
            assert secret not in text, secret


def test_large_messages_require_authentication(cluster, boss):
    note = {"propose": {"command": {"event_record": {"subject": "test", "kind": "long", "text": "x" * 100_000}}}}
    anonymous_client = User.__new__(User)
    anonymous_client.cluster, anonymous_client.token = cluster, "0" * 64
    assert anonymous_client.poke(note) == [None], "the connection is closed before all of it is read"
    assert outcome(anonymous_client.poke({"status_request": {}})[0])[0] == "permission"
    assert outcome(boss.poke(note)[0])[0] != "hung up"


def test_console_closes_when_token_is_deleted(cluster, boss, mallory):
    boss.must({"domain_start": {"domain": "mine"}})
    cluster.wait_state("mine", "running")
    command = ["env", f"GANTRY_TOKEN={mallory.token}", "clusterctl", "console", "mine"]
    console = cluster.lab.spawn("hostA", command, stdin=PIPE, stdout=PIPE, stderr=STDOUT)
    try:
        time.sleep(1)
        assert console.poll() is None, console.stdout.read()
        cluster.ctl("token", "delete", "mallory-t")
        output, end = b"", time.monotonic() + 20
        while time.monotonic() < end and select.select([console.stdout], [], [], 20)[0]:
            part = os.read(console.stdout.fileno(), 4096)
            if not part:
                break
            output += part
        assert b"your token was deleted" in output
    finally:
        console.kill()
        console.wait()
    cluster.ctl("destroy", "mine")
