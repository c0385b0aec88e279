#include "clusterd/daemon/corosync/dlm_links.h"

#include <errno.h>
#include <string.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"

#define DLM_ADDRESSES_MAX 3 /* of a node, in the kernel */
#define ADDRESS_LIST_BYTES_MAX 4096

/* Takes the next line, "AF_INET\t192.0.2.1", and returns its address; NULL: there is none. */
static const char *next_dlm_address(char **list)
{
	strsep(list, "\t");
	return strsep(list, "\n");
}

/* list: the kernel's addresses in the order of the links. It is split in place. */
static int compare_dlm_addresses(char *list, bool sctp, const struct corosync_node *own, struct err *err)
{
	const char *used = next_dlm_address(&list);

	for (unsigned link = 0, n = 0; link < LIMIT_LINKS && n < DLM_ADDRESSES_MAX; link++) {
		const char *address = own->addresses[link];

		if (!*address)
			continue;
		if (n++ && !sctp)
			return err_set(err, EPROTONOSUPPORT,
				       "its dlm uses TCP, so the locks of SAN pools depend on link 0 alone");
		if (!strchr(address, ':') != !strchr(own->addresses[0], ':'))
			return err_set(err, EPROTONOSUPPORT,
				       "its dlm cannot use IPv4 and IPv6 together: remove link %u", link);
		if (!used)
			return err_set(err, ESTALE, "its dlm does not use link %u yet", link);
		if (!corosync_addresses_equal(used, address))
			break;
		used = sctp ? next_dlm_address(&list) : NULL;
	}
	return used ? err_set(err, ESTALE, "its dlm still uses the address %s", used) : 0;
}

int dlm_links_check(const char *directory, const struct corosync_node *own, struct err *err)
{
	_cleanup_free_ char *addresses = str_printf("%s/comms/%u/addr_list", directory, own->node_id);
	_cleanup_free_ char *protocol = str_printf("%s/protocol", directory);
	struct buf list = {0};
	int rc = 0;

	if (atomic_file_read(addresses, ADDRESS_LIST_BYTES_MAX, &list, NULL) == 0 && list.len)
		rc = compare_dlm_addresses((char *)buf_str(&list), atomic_file_has_content(protocol, "1\n"), own, err);
	buf_free(&list);
	return rc;
}
