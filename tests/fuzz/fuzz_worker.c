/* What a worker may send to its member. No member may step out because of it, and the cluster still commits. */
#include "tests/unit/node_world.h"

#include "tests/fuzz/random_message.h"

#define MESSAGES 16

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const dictionary[] = {"host1", "host2"};
	struct choices c = {
		.data = data, .size = size, .dictionary = dictionary, .n_dictionary = ARRAY_SIZE(dictionary)};
	struct member *worker;

	make_cluster(1);
	worker = add_worker();
	for (int i = 0; i < MESSAGES; i++) {
		Gantry__WorkerMessage *m = (void *)random_message(&c, &gantry__worker_message__descriptor, 6);
		struct buf packed = {0};

		/* Otherwise nearly all would be too old. */
		if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_PING)
			m->ping->pong_ms = w.now_ms;
		if (m->body_case == GANTRY__WORKER_MESSAGE__BODY_PROPOSE)
			m->propose->pong_ms = w.now_ms;
		pb_pack(m, &packed);
		if (!choose(&c, 4))
			post(worker->id, 1, NODE_EVENT_WORKER_LINK, NULL, 0);
		post(worker->id, 1, NODE_EVENT_WORKER_MESSAGE, packed.data, packed.len);
		pass_time(NODE_TICK_MS);
		buf_free(&packed);
		gantry__worker_message__free_unpacked(m, NULL);
	}
	note(&w.m[1], "n");
	if (w.m[1].stopped || w.status != GANTRY__STATUS__STATUS_OK)
		abort();
	end();
	return 0;
}
