/* Shared by the files exchange*.c. */
#pragma once

#include <jansson.h>

#include "api/httpd/exchange.h"
#include "api/httpd/item_filter.h"
#include "api/httpd/routes.h"

struct exchange {
	struct exchange_callbacks callbacks;
	void *data;
	uv_timer_t timer;
	struct exchange_upstream *upstream;
	struct rpc_conn *conn;
	bool repeatable;  /* it only reads, and conn has brought nothing since it was idle */
	bool outstanding; /* a question has no answer yet */
	bool lasting;	  /* a question may have more answers, or may have left something open in clusterd */
	unsigned handles; /* still open */
	bool over, answered, is_stream;
	bool begun; /* a part of the stream was sent */
	struct route_match match;
	struct item_filter filter;
	char *token, *address, *if_match, *if_none_match;
	json_t *body;	/* sent by the client; NULL: none */
	unsigned tries; /* of a PATCH */
	json_t *warnings;
	json_t *status; /* of the cluster, without its settings */
	bool dry_run;
	uint64_t wait_s;
	Gantry__CtlMessage *question;
	Gantry__CtlModel *model;	       /* the pages so far */
	void (*use_model)(struct exchange *x); /* called when all pages are there */
	struct verify_steps *verify;
	json_t *found;		  /* what the repositories, or the fence devices, have answered */
	size_t asked;		  /* the repository that answers, in `found` */
	Gantry__CtlMessage *next; /* sent when the repository or the pool has answered */
	Gantry__Backup *backup;	  /* that is restored */
	unsigned answer_ms;	  /* how long clusterd may take for an answer, or a part of it */
	struct exchange_answer answer;
};

void exchange__answer_json(struct exchange *x, int status, json_t *json);
void exchange__answer_problem(struct exchange *x, Gantry__Status status, bool nobody, const char *text);
/* The same with this HTTP status code. */
void exchange__answer_code(struct exchange *x, int code, Gantry__Status status, const char *text);
void exchange__send_question(struct exchange *x);
/* Makes x->next the question, and sends it. */
void exchange__send_next(struct exchange *x);
/* Asks clusterd for these kinds of objects. `use` is called when all of them are there. */
void exchange__ask_model(struct exchange *x, unsigned kinds, void (*use)(struct exchange *x));
/* Gives clusterd x->answer_ms from now. */
void exchange__wait(struct exchange *x);

/* exchange_patch.c */

/* Makes the first question of a route with a patch. */
void exchange__ask_patch(struct exchange *x);
/* Reads the object again and applies the PATCH to it, because another change came in between. Returns false if the
 * request is not a PATCH. */
bool exchange__patch_again(struct exchange *x);

/* exchange_login.c */

int exchange__ask_login(struct exchange *x, const char *address, struct err *err);
/* Ends the session of the client's token. */
void exchange__ask_logout(struct exchange *x);
void exchange__on_logged_in(struct exchange *x, const Gantry__CtlLoggedIn *in);

/* exchange_events.c */

void exchange__ask_stream(struct exchange *x, const struct exchange_request *request);
void exchange__on_events(struct exchange *x, const Gantry__CtlEvents *events);

/* exchange_pools.c */

/* Makes the first question of POST /pools. */
int exchange__ask_pool(struct exchange *x, struct err *err);
void exchange__on_pool_checked(struct exchange *x, const Gantry__PoolReport *report);

/* exchange_fence.c */

/* Collects the steps of a test of fence devices, and answers with all of them after the last one. */
void exchange__on_fence_tested(struct exchange *x, const Gantry__CtlFenceTested *step);

/* exchange_transfers.c */

/* Makes the question for a request of which route_has_data() is true. */
int exchange__ask_data(struct exchange *x, const struct exchange_request *request, struct err *err);
/* Returns false if the message is not one that this file answers with. */
bool exchange__on_transfer(struct exchange *x, const Gantry__CtlMessage *m);

/* exchange_usage.c */

/* Makes the question of a route whose target is usage_ask. since: of the query. */
int exchange__ask_usage(struct exchange *x, const char *since, struct err *err);
void exchange__on_usage(struct exchange *x, const Gantry__CtlUsage *usage);

/* exchange_backups.c */

/* Returns whether the route asks a repository, or adds one. */
bool exchange__is_about_backups(const struct route *r);
/* Makes its first question. */
int exchange__ask_backups(struct exchange *x, struct err *err);
void exchange__on_backup_step(struct exchange *x, const Gantry__BackupStep *step);
/* Returns false if the error ends the exchange. */
bool exchange__take_error(struct exchange *x, const Gantry__CtlError *error);
