"""Configures Open vSwitch like an administrator would."""


def start_ovs(lab, host, datapath):
    """Open vSwitch of this host alone, gone with it, and a bridge `ovs0` that is joined with the host's own one, and so
    with the other hosts'. datapath: "system" is the kernel's, "netdev" needs no module."""
    lab.exec(host, ["sh", "-ec", f"""
        export OVS_DBDIR=/run/openvswitch
        mkdir /run/openvswitch
        ovsdb-tool create /run/openvswitch/conf.db
        ovsdb-server --remote=punix:/run/openvswitch/db.sock --detach --pidfile -vsyslog:off
        ovs-vsctl --no-wait init
        ovs-vswitchd --detach --pidfile -vsyslog:off
        ip link add ovsin type veth peer name ovsout
        ip link set ovsout master gbr0 up && ip link set ovsin up
        ovs-vsctl add-br ovs0 -- set bridge ovs0 datapath_type={datapath} -- add-port ovs0 ovsin"""])


def stop_ovs(lab, host):
    lab.exec(host, ["sh", "-ec", """
        ovs-vsctl del-br ovs0
        kill $(cat /run/openvswitch/ovs-vswitchd.pid /run/openvswitch/ovsdb-server.pid)
        ip link del ovsin
        rm -r /run/openvswitch"""])
