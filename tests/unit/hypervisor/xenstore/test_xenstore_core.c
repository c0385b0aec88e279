/* The store without sockets: transactions at random against a plain model, turns, and what snapshots may cost.
 * tests/lab/xenstore/test_xenstore_*.py have the protocol. */
#include "lib/base/cleanup.h"
#include "hypervisor/xenstore/core/cells.h"
#include "hypervisor/xenstore/core/xenstore.h"
#include "hypervisor/xenstore/wire.h"
#include "hypervisor/xenstore/xenstore_limits.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct store *store;
static char reply[XS_PAYLOAD_MAX + 1]; /* of the last request, with commas for its NULs */

static void step(struct store_client *client, enum store_event_kind kind, const void *data, size_t size)
{
	xenstore_handle_event(store, &(struct store_event){kind, client, data, size});
}

/* Returns 0 or the answer's error. */
static int send_request(struct store_client *client, uint32_t type, uint32_t tx_id, const char *text, const char *rest)
{
	struct store_action action;
	struct xs_message message;
	struct buf request = {0};
	int rc;

	xs_append_text_message(&request, (struct xs_header){.type = type, .tx_id = tx_id}, text, rest,
			       type == XS_INTRODUCE ? sizeof("0\0000") : strlen(rest));
	step(client, STORE_RECEIVED, request.data, request.len);
	buf_free(&request);
	assert_true(xenstore_next_action(store, &action));
	assert_int_equal(xs_parse_message(action.output->data, action.output->len, &message), action.output->len);
	for (size_t i = 0; i < message.header.len; i++)
		reply[i] = message.payload[i] ?: ',';
	reply[message.header.len] = '\0';
	rc = xs_message_errno(&message);
	step(client, STORE_SENT, NULL, action.output->len);
	return rc;
}

static uint32_t start(struct store_client *client)
{
	assert_int_equal(send_request(client, XS_TRANSACTION_START, 0, "", ""), 0);
	return (uint32_t)atoi(reply);
}

/* The model is a full tree in an array: node i has the children i * WIDTH + 1 and so on. */
enum { WIDTH = 5, NODES = 1 + WIDTH + WIDTH * WIDTH + WIDTH * WIDTH * WIDTH, OPEN_MAX = 4, STEPS_MAX = 6 };

struct model {
	bool exists[NODES];
	unsigned value[NODES];
};

struct operation {
	uint32_t type;
	int node;
	unsigned value;
	char result[32];
};

struct open_transaction {
	uint32_t id;
	struct model view;
	struct operation done[STEPS_MAX];
	size_t n_done;
	bool changed[NODES]; /* in the store since its start */
};

static int parent_of(int node)
{
	return (node - 1) / WIDTH;
}

static bool is_within(int node, int top)
{
	while (node > top)
		node = parent_of(node);
	return node == top;
}

static char *path_of(int node, char *to)
{
	if (!node)
		return stpcpy(to, "/m");
	to = path_of(parent_of(node), to);
	return to + sprintf(to, "/%c", 'a' + (node - 1) % WIDTH);
}

/* Carries out an operation, and writes the answer that the store has to give. */
static void model_do(struct model *model, const struct operation *operation, char *result)
{
	int node = operation->node;

	strcpy(result, "OK,");
	if (operation->type == XS_WRITE || operation->type == XS_MKDIR) {
		for (int above = node; above; above = parent_of(above))
			model->exists[above] = true;
		if (operation->type == XS_WRITE)
			model->value[node] = operation->value;
	} else if (!model->exists[operation->type == XS_RM ? parent_of(node) : node]) {
		strcpy(result, "ENOENT,");
	} else if (operation->type == XS_RM) {
		for (int below = node; below < NODES; below++) {
			model->exists[below] &= !is_within(below, node);
			model->value[below] *= model->exists[below];
		}
	} else if (operation->type == XS_READ) {
		sprintf(result, "%.0u", model->value[node]);
	} else {
		*result = '\0';
		for (int child = node * WIDTH + 1; child < NODES && child <= node * WIDTH + WIDTH; child++)
			if (model->exists[child])
				result += sprintf(result, "%c,", 'a' + (child - 1) % WIDTH);
	}
}

static void both_do(struct store_client *client, uint32_t tx_id, struct model *model, struct operation *operation)
{
	char path[16], value[16] = "";

	path_of(operation->node, path);
	if (operation->type == XS_WRITE)
		sprintf(value, "%u", operation->value);
	send_request(client, operation->type, tx_id, path, value);
	model_do(model, operation, operation->result);
	assert_string_equal(reply, operation->result);
}

static struct operation draw_operation(unsigned *seed)
{
	static const uint32_t types[] = {XS_READ, XS_READ, XS_DIRECTORY, XS_WRITE, XS_WRITE, XS_WRITE, XS_MKDIR, XS_RM};
	int among = rand_r(seed) % 4 ? NODES - 1 : WIDTH + WIDTH * WIDTH;

	return (struct operation){.type = types[(size_t)rand_r(seed) % ARRAY_SIZE(types)],
				  .node = 1 + rand_r(seed) % among,
				  .value = 1 + ((unsigned)rand_r(seed) >> rand_r(seed) % 31)};
}

static void note_change(struct open_transaction *all, const struct operation *operation)
{
	for (size_t i = 0; i < OPEN_MAX && operation->type >= XS_WRITE; i++)
		all[i].changed[operation->node] = true;
}

/* EAGAIN needs a reason: a change in a branch of /m that the transaction has been in. */
static bool was_disturbed(const struct open_transaction *open)
{
	for (size_t i = 0; i < open->n_done; i++) {
		int branch = open->done[i].node;

		while (parent_of(branch))
			branch = parent_of(branch);
		for (int node = 1; node < NODES; node++)
			if (open->changed[node] && is_within(node, branch))
				return true;
	}
	return false;
}

/* A transaction that commits must be as if all of it happened at that moment. Returns whether it did commit. */
static bool commit(struct store_client *client, struct model *model, struct open_transaction *all, size_t i)
{
	int rc = send_request(client, XS_TRANSACTION_END, all[i].id, "T", "");

	all[i].id = 0;
	if (rc < 0) {
		assert_int_equal(rc, -EAGAIN);
		assert_true(was_disturbed(&all[i]));
		return false;
	}
	for (const struct operation *done = all[i].done; done < all[i].done + all[i].n_done; done++) {
		char result[sizeof(done->result)];

		model_do(model, done, result);
		assert_string_equal(result, done->result);
		note_change(all, done);
	}
	return true;
}

static void run_at_random(unsigned seed, size_t results[2])
{
	struct store_client *client = xenstore_open_client(store = xenstore_new(seed), 0, NULL);
	struct open_transaction all[OPEN_MAX] = {0};
	struct model model = {.exists[0] = true};

	send_request(client, XS_MKDIR, 0, "/m", "");
	for (int round = 0; round < 5000; round++) {
		struct operation operation = draw_operation(&seed);
		size_t i = (size_t)rand_r(&seed) % (OPEN_MAX + 1);

		if (i == OPEN_MAX) {
			both_do(client, 0, &model, &operation);
			note_change(all, &operation);
		} else if (!all[i].id) {
			all[i] = (struct open_transaction){.id = start(client), .view = model};
		} else if (all[i].n_done < STEPS_MAX && rand_r(&seed) % 4) {
			both_do(client, all[i].id, &all[i].view, &operation);
			all[i].done[all[i].n_done++] = operation;
		} else if (rand_r(&seed) % 8) {
			results[commit(client, &model, all, i)]++;
		} else {
			assert_int_equal(send_request(client, XS_TRANSACTION_END, all[i].id, "F", ""), 0);
			all[i].id = 0;
		}
	}
	for (int node = 0; node < NODES; node++)
		both_do(client, 0, &model, &(struct operation){.type = XS_READ, .node = node});
	step(client, STORE_CLOSED, NULL, 0);
	xenstore_free(store);
}

static void test_random_xenstore_transactions_match_reference_model(void **state)
{
	size_t results[2] = {0};

	for (unsigned seed = 1; seed <= 40; seed++)
		run_at_random(seed, results);
	assert_true(results[false] > 1000 && results[true] > 1000);
}

static struct store_client *add_guest(struct store_client *host, unsigned domid)
{
	char id[16], home[32], owner[16];

	sprintf(id, "%u", domid);
	sprintf(home, "/local/domain/%u", domid);
	sprintf(owner, "n%u", domid);
	assert_int_equal(send_request(host, XS_INTRODUCE, 0, id, "0\0000"), 0);
	assert_int_equal(send_request(host, XS_MKDIR, 0, home, "") | send_request(host, XS_SET_PERMS, 0, home, owner),
			 0);
	return xenstore_open_client(store, domid, NULL);
}

static void close_all(struct store_client **clients, size_t n)
{
	for (size_t i = 0; i < n; i++)
		step(clients[i], STORE_CLOSED, NULL, 0);
	xenstore_free(store);
}

static void test_xenstore_limits_guest_time_slice_and_backlog(void **state)
{
	struct store_client *host = xenstore_open_client(store = xenstore_new(1), 0, NULL), *guest = add_guest(host, 3);
	struct store_action action;
	struct buf flood = {0};

	for (int i = 0; i < 10000; i++)
		xs_append_text_message(&flood, (struct xs_header){.type = XS_READ}, "none", NULL, 0);
	step(guest, STORE_RECEIVED, flood.data, flood.len);
	buf_free(&flood);
	assert_true(xenstore_next_action(store, &action));
	assert_int_equal(action.output->len, 16 * (sizeof(struct xs_header) + sizeof("ENOENT")));
	while (action.need == STORE_NEEDS_TURN) {
		step(guest, STORE_TURN, NULL, 0);
		assert_true(xenstore_next_action(store, &action));
	}
	assert_int_equal(action.need, STORE_NEEDS_READER);
	assert_true(action.output->len < LIMIT_XS_GUEST_BACKLOG_BYTES);
	close_all((struct store_client *[]){host, guest}, 2);
}

static void test_xenstore_aborts_transactions_that_hoard_memory(void **state)
{
	struct store_client *clients[5] = {xenstore_open_client(store = xenstore_new(1), 0, NULL)};
	char value[LIMIT_XS_GUEST_VALUE_BYTES + 1] = "", path[16];
	uint32_t innocent, of_host = start(clients[0]);

	memset(value, 'v', LIMIT_XS_GUEST_VALUE_BYTES);
	for (unsigned domid = 1; domid < 5; domid++)
		clients[domid] = add_guest(clients[0], domid);
	innocent = start(clients[4]);
	for (int round = 0; round < 3 * LIMIT_XS_GUEST_TRANSACTIONS; round++) {
		start(clients[1 + round % 3]);
		for (int node = 0; node < LIMIT_XS_GUEST_NODES - 1; node++) {
			sprintf(path, "%d", node);
			assert_int_equal(send_request(clients[1 + round % 3], XS_WRITE, 0, path, value), 0);
			assert_true(xenstore_memory_usage(store) < LIMIT_XS_SNAPSHOT_BYTES + (7u << 20));
		}
	}
	assert_int_equal(send_request(clients[1], XS_READ, 1, "7", ""), 0);
	assert_int_equal(send_request(clients[1], XS_TRANSACTION_END, 1, "T", ""), -EAGAIN);
	assert_int_equal(send_request(clients[4], XS_TRANSACTION_END, innocent, "T", ""), 0);
	assert_int_equal(send_request(clients[0], XS_TRANSACTION_END, of_host, "T", ""), 0);
	close_all(clients, ARRAY_SIZE(clients));
}

static void test_xenstore_allocator_reuses_memory_across_value_sizes(void **state)
{
	enum { AT_ONCE = 1000 };
	struct cells cells = {0};
	uint32_t handles[AT_ONCE];

	for (size_t size = 32; size <= 4096; size += size / 4) {
		for (size_t i = 0; i < AT_ONCE; i++)
			memset(cells_handle_to_pointer(&cells, handles[i] = cells_alloc_memory(&cells, size)),
			       (int)(i % 256), size);
		for (size_t i = 0; i < AT_ONCE; i++) {
			assert_int_equal(((uint8_t *)cells_handle_to_pointer(&cells, handles[i]))[size - 1], i % 256);
			cells_free_memory(&cells, handles[i], size);
		}
	}
	assert_true((cells.n_chunks * sizeof(uint32_t) << CELLS_CHUNK_BITS) < 1u << 20);
	assert_int_equal(cells.n_large, AT_ONCE);
	cells_destroy_allocator(&cells);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_random_xenstore_transactions_match_reference_model),
		cmocka_unit_test(test_xenstore_limits_guest_time_slice_and_backlog),
		cmocka_unit_test(test_xenstore_aborts_transactions_that_hoard_memory),
		cmocka_unit_test(test_xenstore_allocator_reuses_memory_across_value_sizes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
