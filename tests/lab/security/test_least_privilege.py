"""clusterctl works for a local user with a token that has only the documented rights (docs/admin/rights.md).

Otherwise people would use root.
"""

import re
import shlex

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster

HOME = "/run/tenant"
PASSWORD, USER_DATA = "hunter2", "#cloud-config marker"

# In this order: the rights besides `view`, and the command. A right is granted on the domain `mine`; with "@pool",
# "@network" or "@all" on the pool, on the network or everywhere.
STEPS = [
    ("cluster@all", f"cluster apply {HOME}/cluster.yaml"),
    ("", "list"),
    ("", "show mine"),
    ("", "domid mine"),
    ("", "domname mine"),
    ("", "uptime mine"),
    ("", "top --batch --count 1"),
    ("", "vcpu-list mine"),
    ("", "block-list mine"),
    ("", "network-list mine"),
    ("", "pci-list mine"),
    ("", "usb-list mine"),
    ("", "export mine"),
    ("", "cloud-init mine --show"),
    ("", "events"),
    ("", "task list"),
    ("view@pool", "showcmd mine"),
    ("console", "send-key mine a"),
    ("console", "sysrq mine h"),
    ("console", f"screenshot mine {HOME}/screen.png"),
    ("console", f"dump-core mine {HOME}/core"),
    ("console", "vnc mine"),
    ("operate", "pause mine"),
    ("operate", "unpause mine"),
    ("operate", "trigger mine reset"),
    ("operate", "reboot mine --force"),
    ("migrate", "migrate mine --dry-run"),
    ("migrate", "migrate mine hostB"),
    ("migrate", "migrate mine"),
    ("snapshot", "snapshot create mine one"),
    ("", "snapshot list mine"),
    ("", "snapshot show mine one"),
    ("snapshot", "backup create mine"),
    ("snapshot", "backup list mine"),
    ("snapshot", "backup show mine@last"),
    ("snapshot", "backup verify mine@last"),
    ("snapshot", "save mine"),
    ("", "image list"),
    ("snapshot", "restore mine"),
    ("operate", "shutdown mine --no-wait"),
    ("operate", "destroy mine"),
    ("snapshot", "snapshot revert mine one --yes"),
    ("snapshot", "snapshot delete mine one --yes"),
    ("change", "edit mine on_crash=destroy"),
    ("change", "notes mine text"),
    ("change", "autostart mine off"),
    ("change", "protect mine off"),
    ("change", "set-data mine role web"),
    ("change", "mem-max mine 128M"),
    ("change", "mem-set mine 96M"),
    ("change", "vcpu-set mine 1"),
    ("change", "ha set mine --restarts 2"),
    ("change", "rename mine yours"),
    ("change", "rename yours mine"),
    ("change network@network", "network-attach mine bridge=lan"),
    ("change", "network-detach mine 0"),
    ("storage@pool", f"vol create {POOL}/data 1M"),
    ("storage@pool", f"vol resize {POOL}/data 2M"),
    ("storage@pool", f"vol clone {POOL}/data {POOL}/copy"),
    ("view@pool", "vol list"),
    ("view@pool", f"vol show {POOL}/data"),
    ("view@pool", "pool list"),
    ("view@pool", f"pool show {POOL}"),
    ("change@pool", f"vol attach {POOL}/data mine"),
    ("change@pool", f"vol detach {POOL}/data"),
    ("change@pool", f"block-attach mine {POOL}/data,,xvdb"),
    ("change", "block-detach mine xvdb"),
    ("storage@pool", f"vol delete {POOL}/copy --yes"),
    ("create@pool", f"create {HOME}/new.cfg"),
    ("operate@pool", "destroy new"),
    ("change@pool operate@pool", f"create {HOME}/new.cfg"),
    ("operate@pool", "destroy new"),
    ("create@all", "template create base --from new"),
    ("create@all", "clone base twin --no-start"),
    ("create@pool", "undefine twin"),
    ("create@pool storage@pool snapshot", f"restore --backup mine@last --as back --pool {POOL}"),
    ("snapshot storage", "backup delete mine@last --yes --force"),
    ("operate", "start mine"),
    ("hosts@all", "host cordon hostB"),
    ("hosts@all", "host uncordon hostB"),
    ("cluster@all access@all", "fence set hostB --level 2 fence_lab ip=10.79.0.254 plug=hostB"),
]


@pytest.fixture(scope="module")
def cluster():
    with make_lab("least-privilege", hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        cluster.tokens_by_rights = {}
        lab.store_path("backup").mkdir()
        cluster.ctl("repo", "create", "nas", f"nfs://{STORE}/pool/backup", "--key-file", "/etc/gantry/nas.key")
        cluster.ctl("net", "create", "lan", "isolated")
        cluster.ctl("vol", "create", f"{POOL}/mine", "1M")
        lab.exec("hostA", ["install", "-d", "-o", "nobody", HOME])
        lab.exec("hostA", ["sh", "-c", f"cp $(command -v clusterctl) {HOME}"])
        for name, disks in (("mine", [f"{POOL}/mine,,xvda"]), ("new", [f"{POOL}/data,,xvda"])):
            config = f"name='{name}'\ntype='hvm'\nmemory=64\ndisk={disks}\nvncpasswd='{PASSWORD}'\n"
            cluster.put_file("hostA", f"{HOME}/{name}.cfg", config + f"gantry_user_data='{USER_DATA}'\n")
        cluster.ctl("create", f"{HOME}/mine.cfg", "--host", "hostA", host="hostA")
        exported = re.sub(r"revision: .*", "", cluster.ctl("cluster", "export").stdout)
        cluster.put_file("hostA", f"{HOME}/cluster.yaml", exported)
        yield cluster


def create_token(cluster, rights):
    scopes = {"": ["--domain", "mine"], "pool": ["--pool", POOL], "network": ["--network", "lan"], "all": []}
    user = f"user{len(cluster.tokens_by_rights)}"
    cluster.ctl("user", "create", user, "--no-password")
    for i, item in enumerate(rights.split() or ["view"]):
        right, _, scope = item.partition("@")
        cluster.ctl("role", "create", f"{user}-{i}", *{"view", right})
        cluster.ctl("grant", user, f"{user}-{i}", *scopes[scope])
    return cluster.ctl("token", "create", user, "--user", user).stdout.strip()


def run_with_rights(cluster, rights, command):
    if rights not in cluster.tokens_by_rights:
        cluster.tokens_by_rights[rights] = create_token(cluster, rights)
    nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    argv = [*nobody, "env", f"GANTRY_TOKEN={cluster.tokens_by_rights[rights]}", f"{HOME}/clusterctl"]
    return cluster.lab.exec("hostA", [*argv, *shlex.split(command)], check=False, timeout=120)


def failures(cluster, steps):
    results = [(command, run_with_rights(cluster, rights, command)) for rights, command in steps]
    return "".join(f"{command}: {result.stderr}\n" for command, result in results if result.returncode)


def test_commands_work_with_their_least_rights(cluster):
    failed = failures(cluster, STEPS)
    assert not failed, failed
    for name in ("mine", "base", "back"):
        exported = cluster.ctl("export", name).stdout
        assert PASSWORD in exported and USER_DATA in exported, "a user's commands have lost a secret"


def test_every_list_works_without_root(cluster):
    lists = set(re.findall(r"^  ([a-z-]+ (?:list|status))  ", cluster.ctl("help", "--all").stdout, re.MULTILINE))
    assert len(lists) > 20
    steps = [("access@all", "mfa list user0" if command == "mfa list" else command) for command in sorted(lists)]
    failed = failures(cluster, [*steps, ("view@all", "cluster export"), ("metrics@all", "metrics")])
    assert not failed, failed


@pytest.mark.parametrize(
    ("rights", "secrets"), [("", []), ("operate", []), ("console", [PASSWORD]), ("change", [PASSWORD, USER_DATA])]
)
def test_user_gets_only_secrets_that_the_right_needs(cluster, rights, secrets):
    exported = run_with_rights(cluster, rights, "export mine").stdout
    assert "mine" in exported
    assert [secret for secret in (PASSWORD, USER_DATA) if secret in exported] == secrets
