#!/bin/bash
# swtpm 0.7.1: the TPM enters failure mode if its state file belongs to another user, even if all may read and write it.
#
# swtpm sets the mode of the file each time it loads it, also to the mode that it has already. Only the owner may do
# that, and the error is fatal. So a state that a manager has put in place needs a chown; an ACL is not enough.
#
# Needs root and the package archive. Packages in a temporary folder.
set -euo pipefail
version=0.7.1-1.3
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
chmod 777 "$folder"
cd "$folder"
apt-get -q download swtpm=$version swtpm-libs=$version libtpms0 libfuse2 libglib2.0-0 > /dev/null
for package in *.deb; do dpkg -x "$package" .; done
libraries=lib/$(uname -m)-linux-gnu
export LD_LIBRARY_PATH=$PWD/usr/$libraries:$PWD/usr/$libraries/swtpm:$PWD/$libraries
mkdir -m 777 state

start() {
	local status=0
	timeout 3 setpriv --reuid=65534 --regid=65534 --clear-groups usr/bin/swtpm socket --tpm2 --flags not-need-init \
		--tpmstate dir=state,mode=0666 --ctrl type=unixio,path=state/control > output 2>&1 || status=$?
	if [ $status = 124 ]; then echo runs; else grep -o 'fchmod\|failure mode' output | uniq | xargs; fi
}

seen="new: $(start); own: $(start); root's: $(chown root state/tpm2-00.permall && start)"
echo "$seen"
[ "$seen" = "new: runs; own: runs; root's: fchmod failure mode" ] ||
	{ echo "swtpm $version behaves otherwise now" >&2; exit 1; }
