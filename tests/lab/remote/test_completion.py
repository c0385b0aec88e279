"""Tests the completion of clusterctl: the names of each kind of object, and the Tab key in bash, zsh and fish."""

import os
import pty
import re
import shlex
import termios

import pytest

from lab.support.labs import make_lab
from lab.support.terminal import read_until
from labkit.cluster import STORE, Cluster

PROGRAM = "clusterctl --timeout 60"  # a slow machine must not end a completion
# An OpenID provider chooses the names of groups.
HOSTILE = ["a$(touch pwned)", "b`touch pwned`;touch pwned", "c 'x' \"y\" \\ !!", "d*:(e)&{1,2}>pwned", "eü #~"]
OBJECTS = f"""
    vol create vms/disk 4M; create /run/d.cfg name=web1 disk=['vms/disk,qcow2,xvda,rw'] --no-start --label tier=web
    vol create vms/base 4M; create /run/d.cfg name=old disk=['vms/base,qcow2,xvda,rw'] --no-start
    template create debian --from old; snapshot create web1 before; host label hostA rack=r1
    user create anna --no-password; token create ci --user anna; role create helpdesk view; project create shop
    net create lan isolated; fw add ssh in tcp/22 from any; rule create pin hosts hostA --for web1
    device create key usb:1234:0001; notify create chat https://127.0.0.1:9/a; peer allow south --pool vms
    repo create nas nfs://{STORE}/pool/nas --key-file /run/nas.key; backup create web1
    backup-plan set nightly --for web1 --at 02:00; objective set @tier=web --rpo 24h --rto 15m
"""
# "|" is the cursor; the only candidate ends with the text behind it.
LINES = """
    start |web1; stop web1 w|eb1; start a,w|eb1; start @|tier=web; label web1 t|ier=web; label x w|eb1
    migrate web1 hostB|; host label hostB r|ack=r1; shutdown --all hostA|; pool show |vms; vol create |vms/
    vol rm vms/d|isk; template show |debian; clone d|ebian; clone w|eb1; snapshot revert web1 |before
    block-detach web1 |xvda; network-detach web1 |0; grant |anna; grant anna he|lpdesk; role create r view met|rics
    token delete |ci; list --project |shop; net show |lan; firewall use |ssh; rule show |pin
    rule create r not-|hosts; rule create r apart |web1; rule create r hosts hostB|; rule create r apart --across |rack
    pci-attach web1 |key; notify test |chat; migrate web1 --to-cluster=|south; repo gc |nas; backup restore |web1@
    restore --backup web1@l|ast; backup plan show |nightly; objective show |@tier=web; cert show ca|
    cluster set balance-mo|de=; cluster set balance=e|ven; list -o y|aml; --context |local; help avai|lability
    help vol ad|opt; vol ad|opt; snap|shot; migrate --max-d|owntime
"""
# Each shell finds the script in a directory, under the name that the package gives it.
SHELLS = {
    "bash": ("completions/clusterctl", ["env", "BASH_COMPLETION_USER_DIR=/run/home", "bash"]),
    "zsh": ("completions/_clusterctl", ["zsh", "-d"]),
    "fish": (".config/fish/completions/clusterctl.fish", ["fish", "-C", "function fish_prompt; echo 'ready>'; end"]),
}
STARTUP_FILES = {
    ".bashrc": ". /usr/share/bash-completion/bash_completion; PS1='ready>'",
    ".zshrc": "fpath+=(~/completions); autoload compinit; compinit -u; bindkey -e; PS1='ready>'",
    ".local/share/fish/generated_completions/none": "",  # or fish reads all man pages
    ".cache/fish/generated_completions/none": "",
    "my file.yaml": "",
}


def split(text):
    return re.split(r"[;\n]\s*", text.strip())


@pytest.fixture(scope="module")
def cluster():
    with make_lab(__name__, hosts=2) as lab:
        cluster = Cluster(lab)
        cluster.create_all(fence=False)
        lab.store_path("nas").mkdir()
        cluster.put_file("hostA", "/run/d.cfg", "type='hvm'\nmemory=64\nvif=['']\n")
        for line in split(OBJECTS):
            cluster.ctl(*line.split(), host="hostA")
        for group in (*HOSTILE, "--yes", "f\x9b2J"):
            cluster.ctl("grant", "--group", "--", group, "helpdesk")
        scripts = {path: cluster.ctl("completion", shell).stdout for shell, (path, _) in SHELLS.items()}
        for path, text in (scripts | STARTUP_FILES).items():
            lab.exec("hostA", ["install", "-D", "/dev/stdin", f"/run/home/{path}"], input=text + "\n")
        yield cluster


def candidates(cluster, line, *env, shell="fish"):
    done = cluster.lab.exec("hostA", ["env", *env, "clusterctl", "__complete", shell, f"{PROGRAM} {line}"])
    assert not done.stderr
    return [row.split("\t")[0] for row in done.stdout.splitlines()]


def arguments_after_typing(cluster, shell, keys):
    """Returns the arguments that the shell would pass to the program."""
    keyboard, terminal = pty.openpty()
    termios.tcsetwinsize(terminal, (24, 500))
    env = ["env", "-C", "/run/home", "HOME=/run/home", "TERM=dumb", "LC_ALL=C.UTF-8"]
    argv = [*env, "setsid", "--ctty", "--wait", *SHELLS[shell][1]]
    with cluster.lab.spawn("hostA", argv, stdin=terminal, stdout=terminal, stderr=terminal) as process:
        try:
            read_until(keyboard, "ready>")
            os.write(keyboard, f"{PROGRAM} {keys} END\x01printf '\\036%s\\037' \n".encode())
            return re.findall("\x1e(.*?)\x1f", read_until(keyboard, "\x1eEND\x1f"))[len(PROGRAM.split()) : -1]
        finally:
            os.close(terminal)
            os.close(keyboard)
            process.kill()


def test_each_kind_of_object_is_completed(cluster):
    found = {line: candidates(cluster, line.split("|")[0]) for line in split(LINES)}
    assert found == {line: [line.split()[-1].replace("|", "")] for line in found}
    assert candidates(cluster, "backup show web1@2") == cluster.ctl("backup", "list", "web1", "-oname").stdout.split()
    assert "1" in candidates(cluster, "task watch ")


@pytest.mark.parametrize("shell", SHELLS)
def test_tab_completes_commands_names_and_files(cluster, shell):
    for keys, line in {
        "snap\trev\tw\tb\t": "snapshot revert web1 before",
        "cluster set balance-mo\tad\t": "cluster set balance-mode=advise",
        "restore --backu\tw\tl\t--repo=n\t": "restore --backup web1@last --repo=nas",
        "start @ti\tx,w\tweb1\ty": "start @tier=web x,web1 web1 y",
        "vol create v\tnew": "vol create vms/new",
        "cluster apply my\t": "cluster apply 'my file.yaml'",
        "metrics --file=my\t": "metrics '--file=my file.yaml'",
        "user show 'an\t": "user show anna",
        "start my\t": "start my",
    }.items():
        assert arguments_after_typing(cluster, shell, keys) == shlex.split(line)


@pytest.mark.parametrize("shell", SHELLS)
def test_hostile_name_stays_one_argument_and_runs_nothing(cluster, shell):
    keys = "group show " + " ".join(f"{name[0]}\t" for name in HOSTILE)
    assert arguments_after_typing(cluster, shell, keys) == ["group", "show", *HOSTILE]
    assert "pwned" not in cluster.lab.exec("hostA", ["ls", "/run/home"]).stdout


def test_names_that_cannot_be_inserted_safely_are_not_offered(cluster):
    assert sorted(candidates(cluster, "grant --group ")) == HOSTILE
    assert candidates(cluster, 'group show "a', shell="bash") == []
    assert candidates(cluster, "group show a\\", shell="bash") == []


def test_remote_context_offers_only_what_its_user_may_see(cluster):
    cluster.ctl("grant", "anna", "helpdesk", "--domain", "web1")
    cluster.put_file("hostA", "/run/token", cluster.ctl("token", "create", "laptop", "--user", "anna").stdout)
    env = "XDG_CONFIG_HOME=/run/config"
    login = "clusterctl login https://hostB --ca /etc/gantry/pki/ca.crt --token-file /run/token"
    cluster.lab.exec("hostA", ["env", env, *login.split()])
    assert candidates(cluster, "context use d", env) == ["demo"]
    assert candidates(cluster, "clone ", env) == ["web1"]
    assert candidates(cluster, "--context local clone ", env) == ["debian", "web1"]


def test_completion_is_silent_without_cluster(cluster):
    assert candidates(cluster, "--socket /run/none start ") == []
    assert candidates(cluster, "--timeout 1 start ", "GANTRY_HOSTS=127.0.0.1:9", "GANTRY_TOKEN=x") == []
    assert candidates(cluster, "--socket /run/none cluster set balance=p") == ["balance=pack"]
    assert candidates(cluster, "frob ") == []


def test_noun_after_verb_is_understood_if_no_domain_has_that_name(cluster):
    assert cluster.ctl("list", "pools", "-oname").stdout == cluster.ctl("pool", "list", "-oname").stdout
    assert cluster.ctl("show", "user", "anna", "-oname").stdout == "anna\n"
    assert "'clusterctl host label" in cluster.ctl("label", "node", "hostA", "a=b", check=False).stderr
    assert cluster.ctl("delete", "--yes", "snapshot", "web1", "before", check=False).returncode
    assert cluster.ctl("list", "-oname").stdout == "web1\n"
