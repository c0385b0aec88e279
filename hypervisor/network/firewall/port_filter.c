#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <errno.h>
#include <net/if.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "lib/base/cleanup.h"
#include "lib/base/clock.h"
#include "hypervisor/network/firewall/filter_internal.h"

/* filter.bpf.c, compiled. */
alignas(8) static const unsigned char filter_program[] = {
#embed "hypervisor/network/filter_program.bpf"
};

#define TEXT_OF_(name) #name
#define TEXT_OF(name) TEXT_OF_(name)

/* Where the program is among the filters of a tap. */
#define TC_PRIORITY 1
#define TC_HANDLE 0x6766

/* What a tap sends goes to the guest. */
static struct bpf_tc_hook tc_hook_for_tap(uint32_t ifindex, int direction)
{
	return (struct bpf_tc_hook){.sz = sizeof(struct bpf_tc_hook),
				    .ifindex = (int)ifindex,
				    .attach_point = direction == FILTER_IN ? BPF_TC_EGRESS : BPF_TC_INGRESS};
}

/* Returns the ID of the program at the tap; 0: there is none. */
static uint32_t attached_bpf_program_id(uint32_t ifindex, int direction)
{
	const struct bpf_tc_hook hook = tc_hook_for_tap(ifindex, direction);
	LIBBPF_OPTS(bpf_tc_opts, place, .handle = TC_HANDLE, .priority = TC_PRIORITY);

	return ifindex != 0 && bpf_tc_query(&hook, &place) == 0 ? place.prog_id : 0;
}

static int attach_bpf_program(const struct port_filter *f, struct filter_tap *tap, struct err *err)
{
	struct bpf_tc_hook hook = tc_hook_for_tap(tap->ifindex, FILTER_IN);
	int rc = bpf_tc_hook_create(&hook);
	char name[IF_NAMESIZE];

	rc = rc == -EEXIST ? 0 : rc;
	for (int direction = FILTER_IN; rc == 0 && direction <= FILTER_OUT; direction++) {
		LIBBPF_OPTS(bpf_tc_opts, place, .handle = TC_HANDLE, .priority = TC_PRIORITY,
			    .prog_fd = f->programs[direction], .flags = BPF_TC_F_REPLACE);

		hook = tc_hook_for_tap(tap->ifindex, direction);
		rc = bpf_tc_attach(&hook, &place);
	}
	/* The qdisc "ingress" takes both programs for the same direction, so that the second replaces the first. */
	if (rc == 0 && attached_bpf_program_id(tap->ifindex, FILTER_IN) != f->program_ids[FILTER_IN])
		rc = -EBUSY;
	tap->attached = rc == 0;
	if (rc == 0 || !if_indextoname(tap->ifindex, name))
		return 0;
	return err_set(err, -rc, "the firewall cannot be attached to '%s': %s; see 'tc qdisc show dev %s'", name,
		       strerror(-rc), name);
}

void port_filter_detach_from_taps(const struct filter_port *ports, size_t n)
{
	libbpf_set_print(NULL);
	for (size_t i = 0; i < n; i++) {
		const uint32_t ifindex = if_nametoindex(ports[i].ifname);

		for (int direction = FILTER_IN; ifindex != 0 && direction <= FILTER_OUT; direction++) {
			const struct bpf_tc_hook hook = tc_hook_for_tap(ifindex, direction);
			LIBBPF_OPTS(bpf_tc_opts, place, .handle = TC_HANDLE, .priority = TC_PRIORITY);

			(void)bpf_tc_detach(&hook, &place); /* fails if there is none */
		}
	}
}

/* ---- loading ---- */

/* Returns a descriptor of the program's table of connections, or -1 if it has none that fits. */
static int open_conntrack_map(uint32_t program_id, const struct bpf_map *wanted)
{
	uint32_t ids[16], size = sizeof(struct bpf_prog_info);
	struct bpf_prog_info program = {.nr_map_ids = ARRAY_SIZE(ids), .map_ids = (uintptr_t)ids};
	int fd = bpf_prog_get_fd_by_id(program_id), rc = fd < 0 ? fd : bpf_obj_get_info_by_fd(fd, &program, &size);

	if (fd >= 0)
		close(fd);
	for (uint32_t i = 0; rc == 0 && i < program.nr_map_ids && i < ARRAY_SIZE(ids); i++) {
		struct bpf_map_info map = {0};

		size = sizeof(map);
		fd = bpf_map_get_fd_by_id(ids[i]);
		if (fd < 0)
			continue;
		if (bpf_obj_get_info_by_fd(fd, &map, &size) == 0 && strcmp(map.name, bpf_map__name(wanted)) == 0 &&
		    map.key_size == bpf_map__key_size(wanted) && map.value_size == bpf_map__value_size(wanted))
			return fd;
		close(fd);
	}
	return -1;
}

static int reuse_conntrack_map(struct port_filter *f, const struct filter_port *ports, size_t n)
{
	struct bpf_map *map = bpf_object__find_map_by_name(f->object, TEXT_OF(FILTER_CONNECTIONS));
	uint32_t id = 0;
	int fd, rc;

	for (size_t i = 0; i < n && id == 0; i++)
		id = attached_bpf_program_id(if_nametoindex(ports[i].ifname), FILTER_IN);
	fd = id != 0 ? open_conntrack_map(id, map) : -1;
	if (fd < 0)
		return 0;
	rc = bpf_map__reuse_fd(map, fd);
	close(fd);
	return rc;
}

static int find_bpf_programs(struct port_filter *f)
{
	static const char *const names[] = {[FILTER_IN] = "gantry_fw_in", [FILTER_OUT] = "gantry_fw_out"};
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < ARRAY_SIZE(names); i++) {
		struct bpf_prog_info info = {0};
		uint32_t size = sizeof(info);

		f->programs[i] = bpf_program__fd(bpf_object__find_program_by_name(f->object, names[i]));
		rc = bpf_obj_get_info_by_fd(f->programs[i], &info, &size);
		f->program_ids[i] = info.id;
	}
	return rc;
}

static int find_bpf_maps(struct port_filter *f)
{
	static const char *const names[FILTER_TABLES] = {[FILTER_NICS] = "nics",
							 [FILTER_OWNED] = "owned",
							 [FILTER_RULES] = "rules",
							 [FILTER_MEMBERS] = "members",
							 [FILTER_PREFIXES] = "prefixes"};
	void *state = mmap(NULL, sizeof(*f->state), PROT_READ | PROT_WRITE, MAP_SHARED,
			   bpf_object__find_map_fd_by_name(f->object, "state"), 0);

	if (state == MAP_FAILED)
		return -errno;
	f->state = state;
	/* Connections that were taken over should not find their generation again: it begins with the microseconds
	 * since the boot. */
	*f->state = clock_monotonic_us() * 2 * FILTER_STEP;
	for (size_t i = 0; i < FILTER_TABLES; i++)
		f->tables[i] = bpf_object__find_map_fd_by_name(f->object, names[i]);
	f->connections = bpf_object__find_map_fd_by_name(f->object, TEXT_OF(FILTER_CONNECTIONS));
	f->flows = bpf_object__find_map_fd_by_name(f->object, "flows");
	f->counters = bpf_object__find_map_fd_by_name(f->object, "counters");
	return 0;
}

int port_filter_load_bpf(const struct filter_port *ports, size_t n, struct port_filter **ret, struct err *err)
{
	struct port_filter *f = mem_alloc(sizeof(*f));
	int rc;

	libbpf_set_print(NULL);
	f->object = bpf_object__open_mem(filter_program, sizeof(filter_program), NULL);
	rc = f->object ? reuse_conntrack_map(f, ports, n) : -errno;
	if (rc == 0)
		rc = bpf_object__load(f->object);
	if (rc == 0)
		rc = find_bpf_programs(f);
	if (rc == 0)
		rc = find_bpf_maps(f);
	if (rc == 0) {
		*ret = f;
		return 0;
	}
	port_filter_free(f);
	return err_set(err, -rc,
		       "the kernel refuses the firewall's program: %s; it needs Linux 5.17 or later with eBPF",
		       strerror(-rc));
}

static void free_firewall_tap_list(struct port_filter *f)
{
	for (size_t i = 0; i < f->n_taps; i++)
		free(f->taps[i].uuid);
	free(f->taps);
}

void port_filter_free(struct port_filter *f)
{
	if (!f)
		return;
	if (f->state)
		munmap(f->state, sizeof(*f->state));
	bpf_object__close(f->object);
	for (size_t i = 0; i < FILTER_TABLES; i++) {
		filter_write__free_bpf_map_rows(&f->written[i][0]);
		filter_write__free_bpf_map_rows(&f->written[i][1]);
	}
	filter_write__free_bpf_map_rows(&f->prefixes);
	free_firewall_tap_list(f);
	free(f);
}

/* ---- the taps ---- */

/* A tap that fails does not keep the program from the others. */
static int attach_missing_bpf_programs(struct port_filter *f, struct err *err)
{
	int rc = 0;

	for (size_t i = 0; i < f->n_taps; i++) {
		int failed = f->taps[i].attached ? 0 : attach_bpf_program(f, &f->taps[i], err);

		rc = failed < 0 ? failed : rc;
	}
	return rc;
}

static void replace_firewall_tap_list(struct port_filter *f, const struct filter_port *ports, const uint32_t *ifindexes,
				      size_t n)
{
	struct filter_tap *taps = mem_alloc((n + 1) * sizeof(*taps));
	size_t n_taps = 0;

	for (size_t i = 0; i < n; i++) {
		const struct filter_tap *old = port_filter__find_tap(f, ifindexes[i]);

		if (ifindexes[i] != 0)
			taps[n_taps++] = (struct filter_tap){ifindexes[i], str_dup(ports[i].uuid), old && old->attached,
							     old ? old->connections : 0};
	}
	qsort(taps, n_taps, sizeof(*taps), compare_firewall_taps);
	free_firewall_tap_list(f);
	f->taps = taps;
	f->n_taps = n_taps;
}

/* A NIC that accepts everything needs its table only to answer the infrastructure, so a small one does. */
static int reserve_connection_tables(struct port_filter *f, struct err *err)
{
	const struct filter_rows *rows = &f->written[FILTER_NICS][FILTER_HALF(*f->state, FILTER_NICS)];
	const struct filter_nic_key *keys = (const void *)rows->keys.data;
	const struct filter_nic *nics = (const void *)rows->values.data;
	int rc = 0;

	filter_read__prune_connections(f);
	for (uint32_t i = 0; i < rows->n; i++) {
		const uint32_t n =
			nics[i].closed[FILTER_IN] ? LIMIT_FIREWALL_CONNECTIONS : LIMIT_FIREWALL_OPEN_CONNECTIONS;

		rc = filter_read__reserve_connections(f, port_filter__find_tap(f, keys[i].ifindex), n, err) ?: rc;
	}
	return rc;
}

int port_filter_set_rules(struct port_filter *f, const Gantry__FirewallGoals *goals, const struct filter_port *ports,
			  size_t n, struct err *err)
{
	_cleanup_free_ uint32_t *ifindexes = mem_alloc((n + 1) * sizeof(*ifindexes));
	int rc;

	for (size_t i = 0; i < n; i++)
		ifindexes[i] = if_nametoindex(ports[i].ifname);
	rc = filter_write__update_bpf_maps(f, goals, ports, ifindexes, n, err);
	if (rc < 0)
		return rc;
	replace_firewall_tap_list(f, ports, ifindexes, n);
	rc = reserve_connection_tables(f, err);
	return attach_missing_bpf_programs(f, err) ?: rc;
}

int port_filter_reattach_bpf(struct port_filter *f, bool *ret_mended, struct err *err)
{
	char name[IF_NAMESIZE];

	*ret_mended = false;
	for (struct filter_tap *tap = f->taps; tap && tap < f->taps + f->n_taps; tap++) {
		if (!tap->attached || (attached_bpf_program_id(tap->ifindex, FILTER_IN) == f->program_ids[FILTER_IN] &&
				       attached_bpf_program_id(tap->ifindex, FILTER_OUT) == f->program_ids[FILTER_OUT]))
			continue;
		tap->attached = false;
		if (if_indextoname(tap->ifindex, name))
			*ret_mended = true;
	}
	return attach_missing_bpf_programs(f, err);
}
