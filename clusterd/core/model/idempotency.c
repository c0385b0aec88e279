#include "clusterd/core/model/idempotency.h"

#include "clusterd/core/model/model_internal.h"

static Gantry__UserIdempotencyRecords *find_records_of_user(const Gantry__ClusterModel *s, const char *user)
{
	for (size_t i = 0; i < s->n_idempotency; i++)
		if (model_str_equal(s->idempotency[i]->user, user))
			return s->idempotency[i];
	return NULL;
}

static Gantry__CommandResult *refuse_reused_key(void)
{
	Gantry__CommandResult *result = PB_NEW(Gantry__CommandResult, gantry__command_result__init);

	result->status = STATUS(BAD_DATA);
	result->key_reused = true;
	pb_set_string(&result->text, "you have used this idempotency key for another request, so nothing was changed: "
				     "send each request with a key of its own");
	return result;
}

Gantry__CommandResult *idempotency_replay(const struct model *m, const Gantry__IdempotencyKey *key)
{
	const Gantry__UserIdempotencyRecords *own = key ? find_records_of_user(m->state, key->user) : NULL;

	for (size_t i = 0; own && i < own->n_records; i++) {
		if (!model_str_equal(own->records[i]->key_hash, key->key_hash))
			continue;
		return model_str_equal(own->records[i]->request_hash, key->request_hash)
			       ? pb_clone(own->records[i]->result)
			       : refuse_reused_key();
	}
	return NULL;
}

/* Returns false if there are not too many. */
static bool evict_idempotency_record(Gantry__ClusterModel *s)
{
	size_t total = 0, most = 0, largest = 0;

	for (size_t i = 0; i < s->n_idempotency; i++) {
		size_t count = 0;

		for (size_t k = 0; k < s->idempotency[i]->n_records; k++)
			count += s->idempotency[i]->records[k]->result->n_created ?: 1;
		total += count;
		if (count > most) {
			most = count;
			largest = i;
		}
	}
	if (total <= LIMIT_IDEMPOTENCY_RECORDS)
		return false;
	PB_REMOVE(s->idempotency[largest], records, 0);
	if (!s->idempotency[largest]->n_records)
		PB_REMOVE(s, idempotency, largest);
	return true;
}

/* Some replies cannot be given again. A repetition then gets an error that says what has happened. */
static void mark_unrepeatable_reply(const Gantry__Command *command, Gantry__CommandResult *result)
{
	switch (command->body_case) {
	case GANTRY__COMMAND__BODY_TOKEN_CREATE:
	case GANTRY__COMMAND__BODY_PEER_CLUSTER_ALLOW:
		result->status = STATUS(EXISTS);
		pb_set_string(&result->text, "the first request with this idempotency key has created the token, which "
					     "is shown only once: delete it, and create another one");
		break;
	case GANTRY__COMMAND__BODY_IDEMPOTENCY_KEY_CLAIM:
		result->status = STATUS(TIMEOUT);
		pb_set_string(&result->text,
			      "the first request with this idempotency key was accepted, and its outcome "
			      "is not recorded: look at the domain before you send it with a new key");
		break;
	default:
		break;
	}
}

void idempotency_record(struct model *m, const Gantry__Command *command, const Gantry__CommandResult *result)
{
	const Gantry__IdempotencyKey *key = command->idempotency;
	Gantry__UserIdempotencyRecords *own;
	Gantry__IdempotencyRecord *record;

	if (!key || result->status != STATUS(OK))
		return;
	own = find_records_of_user(m->state, key->user);
	if (!own) {
		own = PB_NEW(Gantry__UserIdempotencyRecords, gantry__user_idempotency_records__init);
		pb_set_string(&own->user, key->user);
		PB_APPEND(m->state, idempotency, own);
	}
	record = PB_NEW(Gantry__IdempotencyRecord, gantry__idempotency_record__init);
	pb_set_string(&record->key_hash, key->key_hash);
	pb_set_string(&record->request_hash, key->request_hash);
	record->result = pb_clone(result);
	record->result->replayed = true;
	mark_unrepeatable_reply(command, record->result);
	PB_APPEND(own, records, record);
	while (evict_idempotency_record(m->state))
		;
}

void idempotency_forget_user(struct model *m, const char *user)
{
	for (size_t i = m->state->n_idempotency; i-- > 0;)
		if (model_str_equal(m->state->idempotency[i]->user, user))
			PB_REMOVE(m->state, idempotency, i);
}

/* The record is its only effect. */
int model__idempotency_key_claim(struct model_apply *a, const Gantry__CmdIdempotencyKeyClaim *c)
{
	return 0;
}
