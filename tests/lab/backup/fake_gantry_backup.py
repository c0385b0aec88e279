#!/usr/bin/python3
"""Stands in for gantry-backup where a test is about the agent: copies each disk to a raw file.

It writes /run/copies/TIME_MS-VDEV.raw, and what was dirty to TIME_MS-VDEV.json. It serves such a copy, or
writes it into a volume. If /run/copies/does has "hang", it reads no disk until it is ended; with "fail" it
fails after the first disk.
"""
import glob
import json
import os
import re
import shutil
import struct
import subprocess
import sys
import time

TREE = os.path.normpath(os.path.realpath(__file__) + "/../../../..")
COPIES = "/run/copies"


def protoc(way, message, data):
    argv = ["protoc", f"--{way}=gantry.{message}", f"-I{TREE}", f"{TREE}/proto/backup.proto"]
    return subprocess.run(argv, input=data, stdout=subprocess.PIPE, check=True).stdout


def emit(text):
    data = protoc("encode", "BackupStep", text.encode())
    sys.stdout.buffer.write(struct.pack(">2sBBI", b"Gy", 1, 7, len(data)) + data)
    sys.stdout.buffer.flush()


def copy(source, name):
    field = dict(re.findall(r'(socket|export|dirty_bitmap): "(.*)"', source))
    node = {"driver": "nbd", "server": {"type": "unix", "path": field["socket"]}, "export": field["export"]}
    argv = ["qemu-img", "convert", "-O", "raw", f"json:{json.dumps(node)}", f"{COPIES}/{name}.raw"]
    subprocess.run(argv, check=True)
    if "dirty_bitmap" in field:
        node["x-dirty-bitmap"] = f"qemu:dirty-bitmap:{field['dirty_bitmap']}"
        with open(f"{COPIES}/{name}.json", "w") as file:
            subprocess.run(
                ["qemu-img", "map", "--output=json", f"json:{json.dumps(node)}"], check=True, stdout=file
            )


def copy_of(job):
    disk = re.search(r"^disk: (\d+)", job, re.M)
    return sorted(glob.glob(f"{COPIES}/{re.search('time_ms: (.*)', job)[1]}-*.raw"))[int(disk[1]) if disk else 0]


def serve(job):
    copy, socket = copy_of(job), re.search('^socket: "(.*)"', job, re.M)[1]
    server = subprocess.Popen(["qemu-nbd", "-r", "-t", "-f", "raw", "-k", socket, copy])
    while not os.path.exists(socket):
        time.sleep(0.01)
    emit(f"ready: true total_bytes: {os.path.getsize(copy)}")
    sys.stdin.buffer.read()
    server.terminate()


def backup_in(job):
    return re.search(r"^backup \{\n.*?^\}\n", job, re.S | re.M)[0]


def main():
    header = sys.stdin.buffer.read(8)
    job = protoc("decode", "BackupJob", sys.stdin.buffer.read(struct.unpack(">I", header[4:])[0])).decode()
    if "verb: BACKUP_VERB_SERVE" in job:
        serve(job)
        return
    if "verb: BACKUP_VERB_WRITE" in job:
        shutil.copyfile(copy_of(job), re.search('^path: "(.*)"', job, re.M)[1])
        emit("ended: true")
        return
    backup = backup_in(job)
    time_ms = re.search(r"^  time_ms: (\d+)", backup, re.M)[1]
    if "verb: BACKUP_VERB_SHOW" in job:
        with open(f"{COPIES}/{time_ms}.job") as file:
            emit("ended: true " + backup_in(file.read()))
        return
    sources = re.findall(r"^sources \{\n(.*?)^\}\n", job, re.S | re.M)
    disks = re.findall(r'^  disks \{\n    vdev: "(.*)"', backup, re.M)
    does = os.path.exists(f"{COPIES}/does") and open(f"{COPIES}/does").read()
    with open(f"{COPIES}/{time_ms}.job", "w") as file:
        file.write(job)
    emit("done_bytes: 1000 total_bytes: 9000")
    if does == "hang":
        while sys.stdin.buffer.read(1):
            open(f"{COPIES}/asked-to-rest", "w").close()
        sys.exit(1)
    for disk, source in zip(disks, sources):
        copy(source, f"{time_ms}-{disk}")
        if does == "fail":
            emit('ended: true error: "repository \'copies\': no space is left"')
            sys.exit(1)
    emit("ended: true " + backup)


main()
