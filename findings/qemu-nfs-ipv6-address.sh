#!/bin/bash
# QEMU 7.2.22 with libnfs 4.0.0: an nfs:// URL reaches a server over IPv6 by its name, but not by its address.
#
# With nfs://[::1]/..., which is how a URL has to write such an address, qemu-img opens no connection, and says that
# it cannot resolve it. With a name that stands for the same address it connects. Its nbd:// takes both. So a host
# without IPv4 needs a name for its NFS server.
#
# Needs root, python3 and the package archive. A network namespace of its own; packages in a temporary folder.
set -euo pipefail
version=1:7.2+dfsg-7+deb12u18+b3
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
chmod 777 "$folder"
cd "$folder"
apt-get -q download qemu-utils=$version qemu-block-extra=$version libnfs13=4.0.0-1 libaio1 libfuse3-3 libglib2.0-0 \
	libgmp10 libgnutls30 libhogweed6 libnettle8 libnuma1 liburing2 > /dev/null
for package in *.deb; do dpkg -x "$package" .; done
echo '::1 nas' > hosts

# Stands in for the portmapper and for an NBD server, and only notes whether anybody connects.
cat > try.py <<'END'
import select, socket, subprocess

for url, port in ("nbd://[::1]/disk", 10809), ("nfs://nas/pool/disk", 111), ("nfs://[::1]/pool/disk", 111):
    with socket.create_server(("::1", port), family=socket.AF_INET6) as server:
        client = subprocess.Popen(["usr/bin/qemu-img", "info", url], stderr=subprocess.PIPE, text=True)
        connected = server in select.select([server, client.stderr], [], [], 30)[0]
        if connected:
            client.kill()
        error = client.communicate(timeout=30)[1]
    print(url, "connects" if connected else "is not resolved" if "resolv" in error else error)
END
libraries=lib/$(uname -m)-linux-gnu
export LD_LIBRARY_PATH=$PWD/usr/$libraries:$PWD/$libraries QEMU_MODULE_DIR=$PWD/usr/$libraries/qemu
seen=$(unshare --mount --net sh -ec 'ip link set lo up; mount --bind hosts /etc/hosts; python3 try.py')
expected='nbd://[::1]/disk connects
nfs://nas/pool/disk connects
nfs://[::1]/pool/disk is not resolved'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "QEMU $version behaves otherwise now" >&2; exit 1; }
