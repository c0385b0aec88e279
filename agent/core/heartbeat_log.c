#include "agent/core/heartbeat_log.h"

#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

/* Longer than any time that a leader asks about. */
constexpr uint64_t KEPT_MS = 2ULL * DEADLINE_WATCHDOG_FENCE_MS;
/* If two reads are further apart, a change between them says too little about the present. */
constexpr uint64_t READS_APART_MS = 20'000;
/* A host that has left its heartbeat unchanged for so long has stopped writing. */
constexpr uint64_t UNCHANGED_MS = 3ULL * DEADLINE_PEER_HEARTBEAT_MS;

struct heartbeat_sender {
	char name[LIMIT_NAME_CHARS + 1];
	uint64_t used_ms;
	uint64_t accepted_ms;	    /* 0: never */
	uint64_t stamp, changed_ms; /* the newest one that was accepted from a pool; 0: they have stopped */
	struct {
		uint64_t stamp, read_ms;
	} pools[LIMIT_HEARTBEAT_POOLS];
};

void heartbeat_log_init(struct heartbeat_log *log, uint64_t since_ms)
{
	*log = (struct heartbeat_log){.since_ms = since_ms, .accepted_ms = since_ms};
}

void heartbeat_log_free(struct heartbeat_log *log)
{
	free(log->senders);
	*log = (struct heartbeat_log){};
}

/* Returns NULL if the log is full. */
static struct heartbeat_sender *find_or_add_sender(struct heartbeat_log *log, const char *host, uint64_t now_ms)
{
	struct heartbeat_sender *unused = nullptr;

	if (strlen(host) > LIMIT_NAME_CHARS)
		return nullptr;
	for (size_t i = 0; i < log->n; i++) {
		struct heartbeat_sender *sender = &log->senders[i];

		if (strcmp(sender->name, host) == 0) {
			sender->used_ms = now_ms;
			return sender;
		}
		if (now_ms > sender->used_ms + KEPT_MS)
			unused = sender;
	}
	if (!unused && log->n == LIMIT_HOSTS)
		return nullptr;
	if (!unused) {
		log->senders = mem_realloc(log->senders, (log->n + 1) * sizeof(*log->senders));
		unused = &log->senders[log->n++];
	}
	*unused = (struct heartbeat_sender){.used_ms = now_ms};
	snprintf(unused->name, sizeof(unused->name), "%s", host);
	return unused;
}

bool heartbeat_log_accept(struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal, const char *host,
			  uint64_t now_ms)
{
	struct heartbeat_sender *sender;

	if (goal && pb_strings_contain(goal->given_up, goal->n_given_up, host))
		return false;
	sender = find_or_add_sender(log, host, now_ms);
	if (sender)
		sender->accepted_ms = log->accepted_ms = now_ms;
	return sender;
}

bool heartbeat_log_fill_pool_heartbeat(struct heartbeat_log *log, uint64_t stamp, uint64_t now_ms,
				       struct pool_heartbeat *ret)
{
	size_t n = 0;

	*ret = (struct pool_heartbeat){.stamp = stamp};
	if (stamp)
		log->sent[log->n_sent++ % countof(log->sent)] = (typeof(log->sent[0])){stamp, now_ms};
	for (size_t i = 0; i < log->n && n < countof(ret->accepted); i++)
		if (log->senders[i].changed_ms && now_ms <= log->senders[i].changed_ms + READS_APART_MS)
			ret->accepted[n++] = log->senders[i].stamp;
	return stamp || n;
}

static uint64_t find_own_heartbeat(const struct heartbeat_log *log, const struct pool_heartbeat *file)
{
	for (size_t i = 0; i < countof(log->sent); i++)
		for (size_t k = 0; log->sent[i].stamp && k < countof(file->accepted); k++)
			if (file->accepted[k] == log->sent[i].stamp)
				return log->sent[i].sent_ms;
	return 0;
}

uint64_t heartbeat_log_on_pool_read(struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal, const char *host,
				    size_t pool, const struct pool_heartbeat *file, uint64_t now_ms)
{
	struct heartbeat_sender *sender = find_or_add_sender(log, host, now_ms);

	if (!sender)
		return 0;
	auto last = &sender->pools[pool];
	if (file->stamp && file->stamp != last->stamp && last->read_ms && now_ms <= last->read_ms + READS_APART_MS &&
	    heartbeat_log_accept(log, goal, host, now_ms)) {
		sender->stamp = file->stamp;
		sender->changed_ms = now_ms;
	} else if (now_ms >= sender->changed_ms + UNCHANGED_MS) {
		sender->changed_ms = 0;
	}
	*last = (typeof(*last)){file->stamp, now_ms};
	return find_own_heartbeat(log, file);
}

static bool sends_heartbeats(const struct heartbeat_log *log, const char *host, uint64_t now_ms)
{
	for (size_t i = 0; i < log->n; i++)
		if (strcmp(log->senders[i].name, host) == 0)
			return log->senders[i].accepted_ms && now_ms < log->senders[i].accepted_ms + DEADLINE_HEARD_MS;
	return false;
}

bool heartbeat_log_rules_out_quorum(const struct heartbeat_log *log, const Gantry__SelfFenceGoal *goal,
				    const char *self, uint64_t now_ms)
{
	size_t lacking = 0;

	for (size_t i = 0; goal && i < goal->n_voters; i++)
		lacking += strcmp(goal->voters[i]->name, self) == 0 ||
			   sends_heartbeats(log, goal->voters[i]->name, now_ms);
	return lacking && 2 * lacking >= goal->n_voters;
}

static void add_heard_host(Gantry__HeardHosts *heard, const char *name, uint64_t at_ms, bool by_storage,
			   uint64_t now_ms)
{
	Gantry__HeardHost *host;

	if (!at_ms || now_ms > at_ms + KEPT_MS)
		return;
	host = PB_NEW(Gantry__HeardHost, gantry__heard_host__init);
	pb_set_string(&host->name, name);
	host->age_ms = now_ms - at_ms;
	host->by_storage = by_storage;
	PB_APPEND(heard, hosts, host);
}

Gantry__HeardHosts *heartbeat_log_to_message(const struct heartbeat_log *log, uint64_t now_ms)
{
	Gantry__HeardHosts *heard = PB_NEW(Gantry__HeardHosts, gantry__heard_hosts__init);

	heard->complete_ms = now_ms < log->since_ms + KEPT_MS ? now_ms - log->since_ms : KEPT_MS;
	for (size_t i = 0; i < log->n; i++) {
		add_heard_host(heard, log->senders[i].name, log->senders[i].accepted_ms, false, now_ms);
		add_heard_host(heard, log->senders[i].name, log->senders[i].changed_ms, true, now_ms);
	}
	return heard;
}
