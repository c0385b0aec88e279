/* A worker's model has masks in place of all secrets. It asks its member for the values of those in its goals. The
 * member derives the same goals, so a worker gets what its agent needs now, and nothing else. */
#include "clusterd/core/member/node_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/deadlines.h"
#include "lib/pb/secret_mask.h"

#define SECRETS_REQUEST_BYTES (256u << 10) /* the rest is asked for afterwards */
#define SECRETS_PER_REQUEST 1024

static const Gantry__WorkerSecret *find_worker_secret(const Gantry__WorkerSecrets *list,
						      const ProtobufCBinaryData *mask)
{
	for (size_t i = 0; i < list->n_secrets; i++)
		if (pb_bytes_equal(&list->secrets[i]->mask, mask))
			return list->secrets[i];
	return NULL;
}

/* value may be NULL. */
static void add_worker_secret(Gantry__WorkerSecrets *list, const ProtobufCBinaryData *mask,
			      const ProtobufCBinaryData *value)
{
	Gantry__WorkerSecret *s;

	if (find_worker_secret(list, mask))
		return;
	s = PB_NEW(Gantry__WorkerSecret, gantry__worker_secret__init);
	pb_set_bytes(&s->mask, mask->data, mask->len);
	if (value)
		pb_set_bytes(&s->value, value->data, value->len);
	PB_APPEND(list, secrets, s);
}

static Gantry__WorkerSecrets *worker_secrets_new(void)
{
	return PB_NEW(Gantry__WorkerSecrets, gantry__worker_secrets__init);
}

static void send_secrets_message(struct node *n, uint32_t to, Gantry__WorkerSecrets *body)
{
	Gantry__WorkerMessage m = GANTRY__WORKER_MESSAGE__INIT;

	m.body_case = GANTRY__WORKER_MESSAGE__BODY_SECRETS;
	m.secrets = body;
	node__send_worker_message(n, to, &m, false);
}

/* ---- the member */

struct disclosure {
	const ProtobufCBinaryData *key;
	const Gantry__WorkerSecrets *wanted;
	Gantry__WorkerSecrets *reply;
};

static void disclose_secret_if_wanted(const struct secret *s, void *data)
{
	const struct disclosure *d = data;
	ProtobufCBinaryData mask = {.len = s->value.len, .data = mem_alloc(s->value.len)};

	secret_mask(d->key, s, mask.data);
	if (find_worker_secret(d->wanted, &mask))
		add_worker_secret(d->reply, &mask, &s->value);
	free(mask.data);
}

void node__send_worker_secrets(struct node *n, uint32_t worker, const Gantry__WorkerSecrets *wanted)
{
	const Gantry__Host *h = model_host_by_node_id(&n->model, worker);
	struct disclosure d = {.key = &n->model.state->mask_key, .wanted = wanted};
	Gantry__AgentGoals *goals;

	if (!h || wanted->n_secrets > SECRETS_PER_REQUEST)
		return;
	d.reply = worker_secrets_new();
	d.reply->index = wanted->index == n->model.state->applied_index ? wanted->index : 0;
	goals = model_borrow_agent_goals(&n->model, h->name, 0, 0);
	secrets_for_each(goals, disclose_secret_if_wanted, &d);
	model_borrowed_goals_free(goals);
	send_secrets_message(n, worker, d.reply);
	gantry__worker_secrets__free_unpacked(d.reply, NULL);
}

/* ---- the worker */

struct unmasking {
	Gantry__WorkerSecrets *known, *used, *missing;
	size_t missing_bytes;
};

static void unmask_secret(const struct secret *s, void *data)
{
	struct unmasking *u = data;
	const Gantry__WorkerSecret *known = find_worker_secret(u->known, &s->value);

	if (known) {
		add_worker_secret(u->used, &known->mask, &known->value);
		memcpy(s->value.data, known->value.data, s->value.len);
	} else if (u->missing_bytes < SECRETS_REQUEST_BYTES && u->missing->n_secrets < SECRETS_PER_REQUEST) {
		add_worker_secret(u->missing, &s->value, NULL);
		u->missing_bytes += s->value.len;
	}
}

bool node__unmask_goals(struct node *n, Gantry__AgentGoals *goals)
{
	struct node_worker *w = n->worker;
	struct unmasking u = {.known = w->secrets, .used = worker_secrets_new(), .missing = worker_secrets_new()};

	secrets_for_each(goals, unmask_secret, &u);
	w->secrets = u.used;
	w->lacks_secrets = u.missing->n_secrets > 0;
	if (w->lacks_secrets && w->followed && n->now_ms >= w->secrets_due_ms) {
		w->secrets_due_ms = n->now_ms + DEADLINE_MEMBER_SILENT_MS;
		u.missing->index = n->model.state->applied_index;
		send_secrets_message(n, w->followed, u.missing);
	}
	gantry__worker_secrets__free_unpacked(u.known, NULL);
	gantry__worker_secrets__free_unpacked(u.missing, NULL);
	return !w->lacks_secrets;
}

void node__store_worker_secrets(struct node *n, const Gantry__WorkerSecrets *given)
{
	n->worker->secrets_due_ms = 0;
	for (size_t i = 0; i < given->n_secrets; i++) {
		if (given->secrets[i]->value.len != given->secrets[i]->mask.len)
			continue;
		add_worker_secret(n->worker->secrets, &given->secrets[i]->mask, &given->secrets[i]->value);
		n->model.touched = n->model_changed = true;
	}
}
