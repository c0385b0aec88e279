"""Two teams share a pool and a repository, with the commands of docs/admin/projects.md. The tests run in order."""

import json
import re
import shlex

import pytest

from lab.support.labs import make_lab
from labkit.cluster import POOL, STORE, Cluster, wait_until

HOST = "hostA"


class Session:
    def __init__(self, cluster, token=None):
        self.cluster, self.token = cluster, token

    def run(self, line):
        env = ["env", f"GANTRY_TOKEN={self.token}"] if self.token else []
        return self.cluster.lab.exec(HOST, [*env, "clusterctl", *shlex.split(line)], check=False, timeout=120)

    def __call__(self, line):
        result = self.run(line)
        assert result.returncode == 0, f"{line}: {result.stderr}"
        return result.stdout

    def refused(self, line):
        result = self.run(line)
        assert result.returncode != 0, line
        return result.stderr

    def used(self, resource):
        usage = json.loads(self("project show shop -o json"))["usage"]
        return next(item["used"] for item in usage if item["resource"] == resource)

    def https(self, method, path, body=None, *more):
        argv = ["curl", "-sk", "--noproxy", "*", "-X", method, "-H", f"Authorization: Bearer {self.token}", *more]
        argv += ["--json", json.dumps(body)] if body is not None else []
        return json.loads(self.cluster.lab.exec(HOST, [*argv, f"https://127.0.0.1:8443/api/v1/{path}"]).stdout)


def config(cluster, name):
    text = f"name='{name}'\ntype='hvm'\nmemory=64\ndisk=['{POOL}/{name},,xvda']\nvif=['bridge=lan']\n"
    cluster.put_file(HOST, f"/run/{name}.cfg", text + "gantry_user_data='#cloud-config marker'\n")
    return f"/run/{name}.cfg"


@pytest.fixture(scope="module")
def cluster():
    with make_lab("projects", hosts=1) as lab:
        cluster = Cluster(lab)
        cluster.create_all()
        yield cluster


@pytest.fixture(scope="module")
def users(cluster):
    """root; anna, who has `web` in the project shop; and bert, who has `rival` in the project mail."""
    root = Session(cluster)
    cluster.lab.store_path("backup").mkdir()
    root(f"repo create nas nfs://{STORE}/pool/backup --key-file /etc/gantry/nas.key")
    root("net create lan isolated")
    root(f"vol create {POOL}/base 4M")
    root(f"create {config(cluster, 'base')} --no-start")
    root("template create debian --from base")
    assert "project" not in root("cluster export").partition("settings:")[2] + root("list") + root("vol list")
    sessions = [root]
    for user, project, domain in (("anna", "shop", "web"), ("bert", "mail", "rival")):
        root(f"project create {project} --pools {POOL} --networks lan --repositories nas --templates debian")
        root(f"project set {project} --vcpus 2 --memory 1G --storage 32M --snapshots 1 --backups 1")
        root(f"user create {user} --no-password")
        root(f"grant {user} admin --project {project}")
        tenant = Session(cluster, root(f"token create {user} --user {user}").strip())
        tenant(f"vol create {POOL}/{domain} 4M")
        tenant(f"create {config(cluster, domain)} --no-start")
        tenant(f"backup create {domain}")
        sessions.append(tenant)
    return sessions


def test_tenant_sees_only_own_project(users):
    root, anna, _ = users
    lists = ["list", "events", *(f"{noun} list" for noun in "vol pool net repo task template project".split())]
    seen = "".join(anna(line) + anna(f"{line} -o json") for line in lists)
    seen += json.dumps([anna.https("GET", path) for path in ("me", "usage", "projects", "repositories/nas/backups")])
    assert all(name in seen for name in ("web", "lan", "nas", "debian", "shop"))
    assert not re.findall(r"rival|\bmail\b|bert", seen)
    assert "no volume" in anna.refused(f"block-attach web {POOL}/rival,,xvdb,ro")
    assert "no project" in anna.refused(f"vol create {POOL}/x 1M --project mail")
    assert "'cluster'" in anna.refused("project set shop --vcpus 99")
    assert "'limits'" in anna.refused("ha set web --priority 255")
    assert root("list --project mail -o name").split() == ["rival"]


def test_quotas_refuse_growth_and_show_usage(users):
    root, anna, _ = users
    anna("start web")
    anna("snapshot create web one")
    assert "quota for snapshots" in anna.refused("snapshot create web two")
    assert "quota for backups" in anna.refused("backup create web")
    assert "quota for storage" in anna.refused(f"vol resize {POOL}/web 33M")
    assert "quota for vcpus" in anna.refused("edit web vcpus=3 maxvcpus=3")
    assert "quota for vcpus" in anna.refused("clone debian app[1-2] --no-start")
    anna("clone debian app --no-start")
    assert "#cloud-config marker" in root("export app")
    assert "2 / 2" in anna("project list") and "2 / 2" in anna("project show shop")
    assert 'gantry_project_usage{project="shop",resource="vcpus"} 2' in root("metrics")
    root("project assign mail app")
    assert (anna.used("vcpus"), anna.used("storage")) == (1, 4 << 20)


@pytest.mark.parametrize(("size", "fits"), [("1G", False), ("2M", True)])
def test_upload_counts_with_its_virtual_size(cluster, users, size, fits):
    anna = users[1]
    cluster.lab.exec(HOST, ["qemu-img", "create", "-f", "qcow2", "/run/image", size])
    length = int(cluster.lab.exec(HOST, ["stat", "-c%s", "/run/image"]).stdout)
    upload = anna.https("POST", "uploads?project=shop", {"pool": POOL, "name": f"up{size}", "size_bytes": length})
    anna.https("PUT", f"transfers/{upload['id']}/data", None, "-T", "/run/image", "-H", "Expect:")
    result = anna.https("POST", f"transfers/{upload['id']}/finish?wait=60", {})
    assert ("quota" not in json.dumps(result)) == fits, result
    assert anna.used("storage") == (6 if fits else 4) << 20
    if fits:
        assert "id" in anna.https("POST", f"volumes/{POOL}/up{size}/export", {})


def test_backups_of_deleted_domain_stay_with_project(users):
    _, anna, bert = users
    anna("destroy web")
    anna("undefine web --yes")
    assert "no backup" in bert.refused("restore --backup web@last --as got")
    anna("restore --backup web@last")
    anna("undefine web")
    assert anna.used("backups") == 1
    anna("backup delete web@last --yes --force")
    wait_until("the backups are counted again", lambda: anna.used("backups") == 0, 60, 1)


def test_cluster_file_has_projects(cluster, users):
    root, anna, _ = users
    text = root("cluster export").replace("vcpus: 2", "vcpus: 7")
    cluster.put_file(HOST, "/run/cluster.yaml", text.replace("\nprojects:\n", "\nprojects:\n  lab: {memory: 2G}\n"))
    root("cluster apply /run/cluster.yaml")
    assert "/ 7" in anna("project show shop") and "2 GiB" in root("project show lab")
    cluster.put_file(HOST, "/run/cluster.yaml", re.sub(r"revision: .*", "", text))
    assert "project shop" not in root("cluster apply /run/cluster.yaml --yes")
    assert root("project list -o name").split() == ["mail", "shop"]


def test_pam_group_gives_role_on_project(cluster, users):
    root = users[0]
    cluster.lab.exec(HOST, ["mount", "-t", "tmpfs", "none", "/etc/pam.d"])
    cluster.put_file(HOST, "/etc/pam.d/gantry", "auth required pam_permit.so\naccount required pam_permit.so\n")
    root("grant --group pam:nogroup viewer --project mail")
    assert "viewer on project mail" in root("group list")
    for user, projects in (("nobody", ["mail"]), ("daemon", [])):
        root(f"user create {user} --pam")
        root.https("POST", "login", {"user": user, "password": "any"}, "--cookie-jar", f"/run/{user}.cookie")
        token = cluster.lab.exec(HOST, ["cat", f"/run/{user}.cookie"]).stdout.split()[-1]
        assert Session(cluster, token)("project list -o name").split() == projects
