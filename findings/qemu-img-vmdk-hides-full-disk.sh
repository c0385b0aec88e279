#!/bin/bash
# qemu-img 7.2 (Debian 12): on a full file system, writing a VMDK image fails with "Invalid argument".
#
# For qcow2 it says "No space left on device". Gantry looks at the free space after a failed export
# (storage/export/main_export.c).
#
# Needs root, for a small tmpfs in a mount namespace, and qemu-utils.
set -euo pipefail
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
qemu-img --version | sed -n 1p
head -c 4M /dev/urandom > disk.raw
got=$(unshare --mount sh 2>&1 <<'END' | sed -n 's/.*error while writing.*: //p'
mount --mkdir -t tmpfs -o size=1m none small
qemu-img convert -m 1 -O qcow2 disk.raw small/disk
qemu-img convert -m 1 -O vmdk -o subformat=streamOptimized disk.raw small/disk
true
END
)
echo "$got"
diff <(echo "$got") - <<'END'
No space left on device
Invalid argument
END
