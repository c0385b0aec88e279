#!/bin/bash
# QEMU 7.2.22: while `block-stream` runs, a read succeeds without any data if the backing file cannot tell its block
# status.
#
# The backing file is an NBD export whose reads work, but whose block status requests fail. Before the job a read has
# the right data. With the job it reports success and leaves its buffer as it was. The same happens when the NBD server
# has gone. A failed *read* of the backing file is reported correctly. So Gantry's server of a live restore never fails
# a block status request, and QEMU waits for it to come back (hypervisor/qemu/qemu_args.c).
#
# Needs qemu-system-x86, qemu-utils and nbdkit.
set -euo pipefail
folder=$(mktemp -d)
trap 'kill "$(cat "$folder/pid")"; rm -rf "$folder"' EXIT
cd "$folder"
nbdkit -r -U "$folder/nbd" -P "$folder/pid" --filter=error data '0x11*1048576' error-extents-rate=1
qemu-img create -q -f qcow2 top.qcow2 1M

# qemu-io fills its buffer with 0xab before it reads.
read='{"execute": "human-monitor-command",
	"arguments": {"command-line": "qemu-io -d d/virtio-backend \"read -v 0 4\""}}'
got=$({
	echo '{"execute": "qmp_capabilities"}' "$read"
	echo '{"execute": "block-stream", "arguments": {"job-id": "j", "device": "top", "on-error": "stop"}}'
	sleep 2
	echo "$read" '{"execute": "quit"}'
} | qemu-system-x86_64 -S -nodefaults -display none -qmp stdio \
	-blockdev driver=nbd,node-name=base,server.type=unix,server.path=nbd,read-only=on \
	-blockdev driver=qcow2,node-name=top,file.driver=file,file.filename=top.qcow2,backing=base \
	-device virtio-blk-pci,id=d,drive=top | grep -o '^00000000: \( ..\)\{4\}\|^read.*bytes\|^read failed')
echo "$got"
diff <(echo "$got") - <<'END'
00000000:  11 11 11 11
read 4/4 bytes
00000000:  ab ab ab ab
read 4/4 bytes
END
