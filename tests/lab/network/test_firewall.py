"""Tests the firewall with guests that keep trying to reach each other in every direction, while they and their hosts
change. The guests' own kernels count what arrives. tests/unit/hypervisor/network has the details of the filter."""

import itertools
import re

import pytest

from labkit.cluster import wait_until

NUMBERS = {"app": 61, "db": 62, "thief": 63}  # the last part of their addresses
SQL = ("in", "tcp/5432", "from", "@tier=app")
marks = itertools.count(100)


def can(cluster, guest, command):
    """Whether the command succeeds in the guest. It may be typed twice. The mark tells the answer from the echo."""
    mark = f"end{next(marks)}"
    output = cluster.console(guest, f"{command}; echo {mark[:2]}''{mark[2:]}=$?", f"{mark}=", timeout=60)
    return f"{mark}=0" in output


def keep_running(cluster, guest, command):
    once = f"/tmp/once{next(marks)}"
    start = f"setsid sh -c '{command}' >/dev/null 2>&1 </dev/null &"
    assert can(cluster, guest, f"[ -e {once} ] || (touch {once}; {start})")


def attack(cluster, guest):
    """The guest pings the others from now on, by IPv4 and IPv6."""
    can(cluster, guest, ":")  # a guest that still boots loses the beginning of a line
    me = NUMBERS[guest]
    others = " ".join(f"10.80.0.{n} fd00::{n}" for n in NUMBERS.values() if n != me)
    can(cluster, guest, f"echo 0 >/proc/sys/net/ipv6/conf/eth0/accept_dad; ip addr add fd00::{me}/64 dev eth0")
    keep_running(cluster, guest, f"for to in {others}; do while :; do ping -q -i 0.1 $to; sleep 1; done & done")


def was_pinged(cluster, guest):
    """Since it has booted."""
    v4 = "awk '/^Icmp:/ { if (c) exit $c > 0; for (c = 1; $c != \"InEchos\"; c++); }' /proc/net/snmp"
    return not can(cluster, guest, f"{v4} && grep -q 'Icmp6InEchos[^0-9]*0$' /proc/net/snmp6")


def refusals(cluster):
    flows = cluster.json("fw", "log")["flows"]
    counts = {}
    for flow in flows:
        key = flow["domain"], flow["direction"], flow.get("peer_ip")
        counts[key] = counts.get(key, 0) + int(flow["count"])
    return counts


def wait_refused(cluster, *wanted):
    """Until more frames of each (domain, direction, peer) were refused."""
    least = refusals(cluster)

    def more():
        now = refusals(cluster)
        least.update({key: min(least.get(key, 0), now.get(key, 0)) for key in wanted})  # a host may forget
        return all(now.get(key, 0) > least[key] for key in wanted)

    wait_until(f"refusals of {wanted}", more, 60, 0.2)


def assert_walls_hold(cluster):
    """All have tried, and none has got through."""
    attacker = ("10.80.0.63", "fd00::63")
    wait_refused(cluster, *itertools.product(("app", "db"), ("in", "out"), attacker))
    assert not [guest for guest in NUMBERS if was_pinged(cluster, guest)]
    assert not cluster.lab.observer.ticks("10.80.0.61") and not cluster.lab.observer.ticks("10.80.0.62")


def speak(cluster):
    """db sends a word over the idle connection. The server speaks first, so the hosts have to know the connection."""
    marker = f"word{next(marks)}"
    assert can(cluster, "db", f"echo {marker} >/tmp/say")
    return lambda: can(cluster, "app", f"grep -q {marker} /tmp/heard")


def assert_connection_lives(cluster):
    wait_until("app hears db", speak(cluster), 30)


@pytest.fixture(scope="module")
def guests(cluster):
    """Only app may connect, and only to port 5432 of db; it has done so. thief has no rules."""
    cluster.ctl("cluster", "set", "live-update=on")
    cluster.ctl("fw", "add", "db", *SQL)
    cluster.ctl("fw", "add", "app", "out", "tcp/5432", "to", "@tier=db")
    cluster.ctl("fw", "use", "db", "--for", "@tier=db")
    cluster.ctl("fw", "use", "app", "--for", "@tier=app")
    cluster.ctl("fw", "add", "first", "out", "none")  # from their first frame on, before they have their labels
    cluster.ctl("fw", "use", "first", "--for", "@all")
    for name, host in (("app", "hostA"), ("db", "hostB"), ("thief", "hostB")):
        options = {"memory": 160, "mb": 4, "rate": 1, "disk": False, "extra": "gw.tick_ms=100"}
        cluster.add_guest(name, host, f"10.80.0.{NUMBERS[name]}", wait=False, **options)
        cluster.ctl("label", name, f"tier={name}")
    cluster.ctl("fw", "add", "db", "out", "none")
    cluster.ctl("fw", "delete", "first", "--force")
    for name in NUMBERS:
        attack(cluster, name)
    assert can(cluster, "db", "mkfifo /tmp/say; [ -p /tmp/say ]")
    keep_running(cluster, "db", "nc -l -p 5432 <>/tmp/say")
    keep_running(cluster, "app", "mkfifo /tmp/idle; until nc 10.80.0.62 5432 <>/tmp/idle >/tmp/heard; do sleep 1; done")
    assert_connection_lives(cluster)
    assert_walls_hold(cluster)


def test_firewall_counters_and_dry_run_reflect_real_connection(cluster, guests):
    def changed(*command):
        flows = cluster.json("fw", *command, "--dry-run")["flows"]
        return {(flow["domain"], flow["service"], flow["peer_domain"], flow["refused"]) for flow in flows}

    wait_until("it was seen", lambda: changed("remove", "db", *SQL) == {("db", "tcp/5432", "app", True)}, 30)
    assert ("db", "icmp", "thief", False) in changed("add", "db", "in", "icmp", "from", "thief")
    (db,) = cluster.json("fw", "show", "db")["sets"]
    assert int(db["rules"][0]["connections"]) > 0 and int(db["refused_in"]) > 0


def test_firewall_holds_and_connections_survive_during_migration(cluster, guests):
    for name, host in (("db", "hostC"), ("app", "hostC")):
        cluster.ctl("migrate", name, host)
        assert_connection_lives(cluster)
    assert_walls_hold(cluster)


def test_firewall_holds_and_connections_survive_live_update(cluster, guests):
    for name in ("db", "app", "db"):
        cluster.ctl("live-update", name, "--in-place")
        assert_connection_lives(cluster)
    assert_walls_hold(cluster)


def programs(cluster, host):
    """The IDs of the programs that filter what its guests receive."""
    show = "for tap in $(ip -br link | grep -o '^vif[^ ]*'); do tc filter show dev $tap egress; done"
    return set(re.findall(r" id (\d+)", cluster.lab.exec(host, ["sh", "-c", show]).stdout))


def test_firewall_survives_agent_restart_and_nftables_flush(cluster, guests):
    home = cluster.domain("db")["host"]
    old = programs(cluster, home)
    assert old
    cluster.lab.service(home, "restart", "gantry-agent")
    cluster.lab.exec(home, ["nft", "flush", "ruleset"])
    wait_until("the new agent has taken over", lambda: not old & programs(cluster, home), 60)
    cluster.wait_online(home)
    assert_connection_lives(cluster)
    assert_walls_hold(cluster)


def sql_refusals(cluster):
    return sum(int(flow["count"]) for flow in cluster.json("fw", "log", "db")["flows"] if flow["service"] == "tcp/5432")


def test_removing_firewall_rule_cuts_established_connection(cluster, guests):
    before = sql_refusals(cluster)
    cluster.ctl("fw", "remove", "db", *SQL)
    wait_until("a word is refused", lambda: speak(cluster) and sql_refusals(cluster) > before, 30)
    heard = speak(cluster)
    assert not heard()
    cluster.ctl("fw", "add", "db", *SQL)
    wait_until("TCP has sent it again", heard, 120)


def test_firewall_covers_hotplugged_nic_in_nat_network(cluster, guests):
    cluster.ctl("net", "create", "lan", "nat:10.5.0.0/24")
    for name, other in (("db", "thief"), ("thief", "db")):
        cluster.ctl("network-attach", name, f"bridge=lan,ip=10.5.0.{NUMBERS[name]}")
        up = f"until ip link set eth1 up; do sleep 0.2; done; ip addr add 10.5.0.{NUMBERS[name]}/24 dev eth1"
        keep_running(cluster, name, f"{up}; ping -q -i 0.1 10.5.0.{NUMBERS[other]}")
    wait_refused(cluster, ("db", "in", "10.5.0.63"), ("db", "out", "10.5.0.63"))
    assert not was_pinged(cluster, "db") and not was_pinged(cluster, "thief")


def test_firewall_filters_overlay_traffic_between_hosts(cluster, guests):
    if cluster.domain("db")["host"] == cluster.domain("thief")["host"]:
        cluster.ctl("migrate", "db", "hostC")
    cluster.ctl("net", "create", "far", "isolated")
    for name, other in (("db", "thief"), ("thief", "db")):
        me, to, mac = NUMBERS[name], NUMBERS[other], f"00:16:3e:06:00:{NUMBERS[name]}"
        cluster.ctl("network-attach", name, f"bridge=far,mac={mac}")
        nic = f"cd /sys/class/net; until nic=$(grep -l {mac} */address); do sleep 0.2; done; nic=${{nic%/*}}"
        addresses = f"ip addr add 10.6.0.{me}/24 dev $nic; ip addr add fd06::{me}/64 dev $nic"
        pings = f"for to in 10.6.0.{to} fd06::{to}; do while :; do ping -q -i 0.1 $to; sleep 1; done & done"
        no_dad = "echo 0 >/proc/sys/net/ipv6/conf/$nic/accept_dad"
        keep_running(cluster, name, f"{nic}; {no_dad}; ip link set $nic up; {addresses}; {pings}")
    wait_refused(cluster, *itertools.product(("db",), ("in", "out"), ("10.6.0.63", "fd06::63")))
    assert not was_pinged(cluster, "db") and not was_pinged(cluster, "thief")

    cluster.ctl("fw", "add", "db", "in", "tcp/7000", "from", "thief")
    keep_running(cluster, "db", "while :; do echo welcome | nc -l -p 7000; done")
    for to in ("10.6.0.62", "fd06::62"):
        connects = f"sleep 0.3 | nc -w 2 {to} 7000 | grep -q welcome"
        wait_until(f"the rule lets thief connect to {to}", lambda c=connects: can(cluster, "thief", c), 60)


def test_firewall_holds_during_failover(cluster, guests):
    lost = cluster.domain("db")["host"]
    moved = [name for name in NUMBERS if cluster.domain(name)["host"] == lost]
    cluster.lab.kill(lost)
    for name in moved:
        wait_until(f"{name} runs elsewhere", lambda name=name: (
            lambda d: d["state"] == "running" and d["host"] != lost)(cluster.domain(name)), 120)
        attack(cluster, name)
    assert_walls_hold(cluster)
    # The test can see a leak, too.
    cluster.ctl("fw", "add", "db", "in", "icmp", "from", "thief")
    wait_until("db is pinged", lambda: was_pinged(cluster, "db"), 30)
