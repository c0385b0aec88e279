#!/usr/bin/python3 -IS
"""Stands in for Proxmox's pvesh and Xen's xl on a ForeignHost, and for findmnt, which there would not show NFS. It is
the command whose name it has. Machines run in QEMU, which takes no locks: like Xen's, it would not notice a second
writer. Proxmox's HA starts a machine as soon as it finds it stopped. As in Proxmox's sources, a start and a shutdown
are tasks, and pvesh succeeds even if they fail.
"""

import contextlib
import json
import os
import re
import socket
import sys
import time

HOME = "/mnt/source"
STORAGE = "/mnt/pve/nas"
EXPORT = "nas.example.org:/pool"


def read(path):
    with open(path) as file:
        return file.read()


def write(path, text):
    with open(path, "w") as file:
        file.write(text)


def die(text):
    print(text, file=sys.stderr)
    sys.exit(255)


# ---- machines


def runs(name):
    return os.path.exists(f"{HOME}/{name}.pid")


def start(name, disks):
    argv = ["qemu-system-x86_64", "-nodefaults", "-accel", "tcg", "-m", "32", "-display", "none", "-daemonize"]
    argv += ["-pidfile", f"{HOME}/{name}.pid", "-monitor", f"unix:{HOME}/{name}.monitor,server,nowait"]
    for path in disks:
        kind = "qcow2" if path.endswith(".qcow2") else "raw"
        locking = "" if path.startswith("rbd:") else ",file.locking=off"
        argv += ["-drive", f"file={path},format={kind},if=virtio,cache=writethrough{locking}"]
    if runs(name) or os.spawnvp(os.P_WAIT, argv[0], argv) != 0:
        die(f"start of {name} failed")


def press_button(name):
    with socket.socket(socket.AF_UNIX) as monitor:
        monitor.connect(f"{HOME}/{name}.monitor")
        monitor.sendall(b"system_powerdown\n")
        output = b""
        while output.count(b"(qemu)") < 2 and (more := monitor.recv(4096)):
            output += more


# ---- Proxmox


def guests():
    """(node, "qemu" or "lxc", number, file)"""
    for node in os.listdir("/etc/pve/nodes"):
        for kind, directory in (("qemu", "qemu-server"), ("lxc", "lxc")):
            directory = f"/etc/pve/nodes/{node}/{directory}"
            for name in os.listdir(directory) if os.path.isdir(directory) else []:
                if name.endswith(".conf"):
                    yield node, kind, int(name[:-5]), f"{directory}/{name}"


def settings(path):
    return dict(re.findall(r"^([a-z0-9]+): (.*)$", read(path).split("\n[")[0], re.MULTILINE))


def status(number):
    return "running" if runs(number) else "stopped"


def resources():
    for node in os.listdir("/etc/pve/nodes"):
        yield {"id": f"node/{node}", "type": "node", "node": node, "status": "online", "maxcpu": 32, "level": ""}
        yield {"id": f"storage/{node}/nas", "type": "storage", "node": node, "storage": "nas", "status": "available"}
    for node, kind, number, path in guests():
        config = settings(path)
        yield {
            "id": f"{kind}/{number}",
            "type": kind,
            "vmid": number,
            "node": node,
            "name": config.get("name") or config.get("hostname"),
            "status": status(number),
            "template": int(config.get("template", 0)),
            "cpu": 0.004,
            "maxmem": int(config["memory"]) << 20,
        }


def path_of(volume):
    name, _, rest = volume.partition(":")
    (storage,) = [storage for storage in json.loads(read(f"{HOME}/storage.json")) if storage["storage"] == name]
    if storage["type"] == "rbd":
        return f"rbd:{storage['pool']}/{rest}:id={storage['username']}:keyring=/etc/pve/priv/ceph/{name}.keyring"
    return f"{storage['path']}/images/{rest}"


def start_vm(number, path):
    drives = [value for key, value in sorted(settings(path).items()) if re.fullmatch(r"(scsi|virtio|sata)\d+", key)]
    start(number, [path_of(drive.split(",")[0]) for drive in drives])


def set_config(path, options):
    config = settings(path) | {key: options[key] for key in ("lock", "onboot") if key in options}
    write(path, f"#{options['description']}\n" + "".join(f"{key}: {config[key]}\n" for key in sorted(config)))


def vm_request(request, node, number, options):
    path = f"/etc/pve/nodes/{node}/qemu-server/{number}.conf"
    if not os.path.exists(path):
        die(f"Configuration file 'nodes/{node}/qemu-server/{number}.conf' does not exist")
    if request == "get status/current":
        return {"vmid": int(number), "status": status(number), "qmpstatus": status(number), "ha": {"managed": 0}}
    if request.startswith("create "):
        with contextlib.suppress(SystemExit):
            change_vm(request, number, path, options)
        return f"UPID:{node}:0001E240:00BC614E:6650A2C0:qm{request.split('/')[1]}:{number}:root@pam:"
    return change_vm(request, number, path, options)


def change_vm(request, number, path, options):
    if "lock" in settings(path) and options.get("skiplock") != "1":
        die(f"VM is locked ({settings(path)['lock']})")
    if request == "set config":
        set_config(path, options)
    elif request == "create status/start":
        start_vm(number, path)
    elif request == "create status/shutdown":
        press_button(number)
        deadline = time.monotonic() + int(options["timeout"])
        while runs(number) and time.monotonic() < deadline:
            time.sleep(0.02)
        if runs(number):
            die("VM quit/powerdown failed - got timeout")
        if any(ha["sid"] == f"vm:{number}" and ha["state"] == "started" for ha in json.loads(read(f"{HOME}/ha.json"))):
            start_vm(number, path)
    else:
        die(f"No '{request}' handler defined")


def pve_request(verb, path, options):
    if match := re.fullmatch(r"/nodes/([^/]+)/qemu/(\d+)/(.+)", path):
        return vm_request(f"{verb} {match[3]}", match[1], match[2], options)
    if verb == "set" and path.startswith("/cluster/ha/resources/"):
        managed = json.loads(read(f"{HOME}/ha.json"))
        (resource,) = [resource for resource in managed if resource["sid"] == path.split("/")[-1]]
        resource["state"] = options["state"]
        return write(f"{HOME}/ha.json", json.dumps(managed))
    if (verb, path) == ("get", "/cluster/resources"):
        return list(resources())
    name = {"/storage": "storage", "/cluster/ha/resources": "ha"}.get(path) or die(f"No '{verb}' handler for '{path}'")
    return json.loads(read(f"{HOME}/{name}.json"))


def pvesh(verb, path, *args):
    reply = pve_request(verb, path, {key[2:]: value for key, value in zip(args[::2], args[1::2])})
    if reply is not None:
        print(json.dumps(reply))


# ---- Xen


def xen_domains():
    """name -> ID, which is the pid of its QEMU here."""
    files = [name for name in os.listdir(HOME) if re.fullmatch(r"xen-.*\.pid", name)]
    domains = {}
    for file in files:
        with contextlib.suppress(FileNotFoundError, ValueError):  # it ends or begins just now
            domains[file[4:-4]] = int(read(f"{HOME}/{file}"))
    return domains


def xl(verb, *args):
    if verb == "list":
        print(f"{'Name':<40}    ID   Mem VCPUs\tState\tTime(s)")
        for name, number in ({"Domain-0": 0} | xen_domains()).items():
            print(f"{name:<40} {number:5} {1024:5} {1:5}     {'-b----' if number else 'r-----'}  {12.5:8.1f}")
    elif verb == "create":
        config = {}
        exec("\n".join([read(args[0]), *args[1:]]), config)  # the tests' files are valid Python, as xm's were
        disks = [re.search(r"/[^,]+", disk)[0] for disk in config["disk"] if "cdrom" not in disk]
        write(f"{HOME}/xen-{config['name']}.disks", "\n".join(disks))
        start(f"xen-{config['name']}", disks)
    elif verb in ("block-attach", "block-detach"):  # as with Xen's blkback, no process has this disk open
        disks = read(f"{HOME}/xen-{args[0]}.disks").split("\n")
        write(f"{HOME}/xen-{args[0]}.disks", "\n".join([*disks, args[1]] if verb == "block-attach" else disks[:-1]))
    elif verb == "destroy":
        os.kill(xen_domains()[args[0]], 15)
        while runs(f"xen-{args[0]}"):
            time.sleep(0.02)
    elif verb == "shutdown" and runs(f"xen-{args[-1]}"):
        press_button(f"xen-{args[-1]}")
    else:
        die(f"{args[-1]} is an invalid domain identifier (rc=-6)")


def xenstore_ls(*_):
    print('/local/domain/0/name = "Domain-0"')
    for name, number in xen_domains().items():
        for i, disk in enumerate(read(f"{HOME}/xen-{name}.disks").split("\n")):
            for key, value in (("params", f"aio:{disk}"), ("device-type", "disk")):
                print(f'/local/domain/0/backend/qdisk/{number}/{51712 + 16 * i}/{key} = "{value}"')


def xenstore_read(path):
    print(re.fullmatch(r"/local/domain/(\d+)/image/device-model-pid", path)[1])


def findmnt(*args):
    on_nfs = (args[-1] + "/").startswith(STORAGE + "/")
    mount = (STORAGE, EXPORT, "nfs4") if on_nfs else ("/", "/dev/mapper/pve-root", "ext4")
    print(json.dumps({"filesystems": [dict(zip(("target", "source", "fstype"), mount))]}))


if __name__ == "__main__":
    globals()[os.path.basename(sys.argv[0]).replace("-", "_")](*sys.argv[1:])
