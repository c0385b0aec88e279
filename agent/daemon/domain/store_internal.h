/* Shared by domain_store.c, which writes the trees, store_data.c and store_requests.c. */
#pragma once

#include "agent/daemon/domain/domain_store.h"
#include "agent/daemon/domain/store_scan.h"
#include "lib/spec/xen_tree.h"

/* One generation of a domain in this host's store. It outlasts its `struct domain` by its last report. Times are
 * monotonic. */
struct stay {
	struct stay *next;
	struct host *host;
	struct domain *domain; /* of any generation; NULL: the agent has none, or the stay is removed */
	char *uuid;
	uint32_t domid;
	uint64_t generation;
	uint64_t over_ms; /* when its guest had ceased to run here; 0: it has not */
	bool removed;	  /* the store has nothing of it any more */

	/* What the store has. All of this is forgotten with the connection. */
	struct stay_in_store {
		bool found;		   /* the tree was there before the connection */
		struct xen_tree tree;	   /* as it was written */
		bool has_data;		   /* the own part was written */
		uint64_t written;	   /* DomainData.written */
		Gantry__DomainData *given; /* what was written first, while an earlier host may still report; or NULL */
		struct xs_client_watch *watch;
		bool scanning;
		bool armed; /* events of the watch are news */
		bool seen;  /* nothing was written since the last scan began */
		bool attached;
	} store;
	struct buf drawn; /* what store.tree was derived from */
	uint64_t drawn_ms, drawn_goals;
	enum actual_state drawn_actual;

	/* store_data.c */
	uint64_t awaited, await_ms; /* the generation whose last report has to come first, until then; 0: none */
	uint64_t scan_ms;	    /* the next scan may begin */
	bool last_scan;		    /* one has begun after over_ms */
	Gantry__DomainData *latest; /* of the last scan; NULL: none */
	uint64_t unsent_ms;	    /* since when `latest` waits to become the report; 0: it does not */
	uint64_t send_ms;	    /* it may become that */
	Gantry__CmdDataReport *report;
	bool report_is_news;
	uint64_t report_goals; /* host.goals_count when that was determined */

	/* store_requests.c */
	struct store_found values; /* of the last scan, without data */
	bool values_are_new;
	uint64_t shutdown_ms, invalid_ms, request_ms; /* since when; 0: not so */
	Gantry__CmdDataRequest *request;	      /* NULL: none is under way */
};

struct host_store {
	struct xs_client *client;
	struct stay *stays;
	bool known;	  /* the store was searched for trees */
	unsigned asked;	  /* requests of that search without an answer */
	uint64_t send_ms; /* the next report of any domain may be made */
	uint64_t logged_ms;
};

/* ---- domain_store.c */
/* The callback for writes: it logs failures. data: the host. */
void store__written(void *data, int rc, const char *answer, size_t len);
/* Writes a text below /local/domain/ID. */
void store__write(struct stay *s, const char *key, const char *value);
/* Records in the store how far the tree is, for the next agent. */
void store__mark(struct stay *s);

/* ---- store_data.c */
/* Brings the own part into the store, and reads it when it has changed. */
void store__data_tend(struct stay *s, const struct domain *d);
/* Reads the own part once more, and makes the last report. Returns true when that is done. */
bool store__data_close(struct stay *s);
/* Turns scans into reports, as fast as the limits allow. */
void store__data_send(struct host *h);

/* ---- store_requests.c */
/* Takes the values of a scan. */
void store__requests_found(struct stay *s, const struct store_found *found);
void store__requests_tend(struct stay *s, const struct domain *d);
/* Returns whether the node's new value is what was requested: the store has it, or an even newer request. */
bool store__is_requested(const struct stay *s, const Gantry__DomainSpec *spec, const char *path);
/* Empties control/shutdown and returns what it had, if that is due. Owner: caller. */
char *store__take_shutdown(struct stay *s);
