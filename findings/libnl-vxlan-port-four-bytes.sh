#!/bin/bash
# libnl 3.7.0: the UDP port of a new VXLAN interface is sent in four bytes, where the kernel defines two.
#
# After rtnl_link_vxlan_set_port(4789) the request has an IFLA_VXLAN_PORT (attribute 15) of 12 b5 00 00. Linux 6.1 uses
# the first two bytes, so on x86 the interface gets the right port. But it logs "attribute type 15 has an invalid
# length" with the name of the calling program, which an administrator will take for a fault of that program. This
# script checks the request; the log line was seen on hosts that had just created such an interface.
#
# Needs a C compiler and the package archive; not root. Nothing is sent to the kernel.
set -euo pipefail
version=3.7.0-0.2+b1
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
chmod 755 "$directory"
cd "$directory"
apt-get -q download {libnl-3-200,libnl-3-dev,libnl-route-3-200,libnl-route-3-dev}=$version > /dev/null
for package in *.deb; do dpkg -x "$package" .; done
cat > try.c <<'END'
#include <stdio.h>
#include <netlink/msg.h>
#include <netlink/route/link/vxlan.h>

static struct nlattr *inside(struct nlattr *nest, int type)
{
	return nla_find(nla_data(nest), nla_len(nest), type);
}

int main(void)
{
	struct rtnl_link *link = rtnl_link_vxlan_alloc();
	struct nlattr *info, *port;
	struct nl_msg *request;

	rtnl_link_vxlan_set_id(link, 100);
	rtnl_link_vxlan_set_port(link, 4789);
	if (rtnl_link_build_add_request(link, NLM_F_CREATE, &request) < 0)
		return 1;
	info = nlmsg_find_attr(nlmsg_hdr(request), sizeof(struct ifinfomsg), IFLA_LINKINFO);
	port = inside(inside(info, IFLA_INFO_DATA), IFLA_VXLAN_PORT);
	printf("attribute %d:", nla_type(port));
	for (int i = 0; i < nla_len(port); i++)
		printf(" %02x", ((unsigned char *)nla_data(port))[i]);
	printf("\n");
	return 0;
}
END
mapfile -t libraries < <(find "$PWD" -name 'libnl*-3.so.200')
cc try.c -Iusr/include/libnl3 "${libraries[@]}" -o try
seen=$(LD_PRELOAD="${libraries[*]}" ./try)
echo "$seen"
[ "$seen" = "attribute 15: 12 b5 00 00" ] || { echo "libnl $version behaves otherwise now" >&2; exit 1; }
