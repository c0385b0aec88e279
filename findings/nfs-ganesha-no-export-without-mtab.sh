#!/bin/bash
# nfs-ganesha 4.3: without /etc/mtab the server starts and reports success, but a VFS export is missing.
#
# It learns the mounted file systems from /etc/mtab only, and does not fall back on /proc/self/mounts. In Debian that
# link is made by systemd, so a root from mmdebstrap that was never booted has none. The server then
# still logs "NFS SERVER INITIALIZED" and answers clients, which get NFS4ERR_NOENT for the export. With the link, the
# same configuration serves it.
#
# Needs root, iproute2, the package archive, and a /var/tmp that has file handles (ext4, XFS). Runs in namespaces of
# its own; packages in a temporary folder.
set -euo pipefail
version=4.3-2
folder=$(mktemp -d -p /var/tmp)
trap 'rm -rf "$folder"' EXIT
chmod 755 "$folder"
cd "$folder"
apt-get -q download {nfs-ganesha,nfs-ganesha-vfs,libntirpc4.3}=$version liburcu8=0.13.2-1 \
	{libnfs-utils,libnfs13}=4.0.0-1+deb12u1 libdbus-1-3 libnfsidmap1 libwbclient0 > /dev/null 2>&1
for package in *.deb; do dpkg -x "$package" .; done
mkdir export
touch export/disk.raw
export triplet=$(uname -m)-linux-gnu

cat > ganesha.conf <<END
NFS_CORE_PARAM { Protocols = 4; Enable_NLM = false; Enable_RQUOTA = false;
	Plugins_Dir = "$folder/usr/lib/$triplet/ganesha"; }
NFSV4 { Graceless = true; }
EXPORT { Export_Id = 1; Path = "$folder/export"; Pseudo = /pool; Protocols = 4; Access_Type = RO; FSAL { Name = VFS; } }
END

cat > try <<'END'
ip link set lo up
ip address add 192.0.2.1 dev lo # getaddrinfo() with AI_ADDRCONFIG wants an address beside 127.0.0.1
cp /etc/{passwd,group,netconfig} etc
for directory in /etc /run /var/lib; do mount -t tmpfs none $directory; done
cp etc/{passwd,group,netconfig} /etc
mkdir -p /var/lib/nfs/ganesha
[ "$1" = without ] || ln -s /proc/self/mounts /etc/mtab
export LD_LIBRARY_PATH=$PWD/usr/lib/$triplet:$PWD/lib/$triplet:$PWD/usr/lib/ganesha
usr/bin/ganesha.nfsd -F -f ganesha.conf -L "$PWD/$1.log" -p /run/ganesha.pid > /dev/null 2>&1 &
trap "kill -KILL $!" EXIT
for _ in $(seq 300); do state=$(grep -so 'NFS SERVER INITIALIZED' "$1.log") && break; sleep 0.1; done
reply=$(usr/bin/nfs-ls 'nfs://127.0.0.1/pool?version=4' 2>&1 | grep -o -m1 'disk.raw\|NFS4ERR_[A-Z]*')
echo "$1 /etc/mtab: $state, $reply"
END
seen=$(for mtab in with without; do timeout 60 unshare --mount --net bash try $mtab; done)
expected='with /etc/mtab: NFS SERVER INITIALIZED, disk.raw
without /etc/mtab: NFS SERVER INITIALIZED, NFS4ERR_NOENT'
echo "$seen"
[ "$seen" = "$expected" ] || { echo "nfs-ganesha $version behaves otherwise now" >&2; exit 1; }
