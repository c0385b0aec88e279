/* The internal interface of the API, for the api*.c files only:
 *   api.c           listeners, clients, which requests a peer may send
 *   api_access.c    which requests users other than root may send
 *   api_read_barrier.c  catches up with the leader before a token is refused or a password is checked
 *   api_client_limits.c limits for such users; ends what they have open when their token or right ends
 *   api_login.c     exchanges a password for a token
 *   api_factors.c   second factors: one-time codes and security keys
 *   api_oidc.c      logins at the OpenID provider
 *   api_audit.c     who has sent a request; entries and queries of the audit log
 *   api_propose.c   commands of clients: which are allowed, what clusterd adds to them
 *   api_users.c     who the client is; passwords and tokens for clients that cannot hash them
 *   api_clone.c     whether the pools have capacity for full clones
 *   api_read.c      status, overview and model; secrets only of the requested domain
 *   api_client.c    replies; api_request.c: commands on their way through the log
 *   api_forward.c   on a worker: passes the requests of users on to a member
 *   api_watch.c     sends tasks and events whenever they change
 *   api_console.c   relays a console to the agent of the domain's host
 *   api_query.c  requests to an agent
 *   api_import.c    runs gantry-import, and gives it the rights of its user
 *   api_image.c     the contents of a saved image
 *   api_transfer.c  uploads and exports of volumes; spool.c has their files
 *   checks/         probes of new pools and repositories; `pool check` and `net check`
 *   api_repository.c     what is in a repository of backups
 *   api_cluster_file.c   export, diff and apply of the cluster's file
 *   api_plan_apply.c     starts the tasks of a plan: the live updates of a host, the moves of balancing
 *   api_firewall.c  what the hosts' firewalls have seen; tests of connections
 *   api_guest_command.c  commands for a running guest
 *   api_join.c      adds hosts; join_tokens.c stores the tokens
 *   api_host_check.c     whether a host can join
 *   api_link_probe.c     whether new addresses of hosts work
 *   api_ca_key.c    copies the CA's key to every member
 *   api_certificates.c   renews certificates of other hosts; rotates the CA; the console's certificate
 *   api_workers.c   what workers cannot do or get; connections of other hosts' clusterds
 *   api_recover.c   whether a host still belongs to the cluster; recovery without most hosts
 *   api_backup.c    the cluster's state and keys, for a backup
 *   api_fence.c     tests of fence devices; switching a host on
 *   api_notify.c    tests of notification targets
 *   api_peers.c     tokens for other clusters, their requests, and checks of migrations to them
 *   api_usage.c     the usage history
 *   api_whatif.c    predicts host failures, and explains the planner's decisions
 *   api_migrate_check.c  checks a migration; the CPU model of guests */
#pragma once

#include <sys/queue.h>

#include "lib/cluster/firmware_store.h"
#include "clusterd/core/model/access/access.h"
#include "clusterd/daemon/api/api.h"
#include "clusterd/daemon/auth/join_tokens.h"
#include "clusterd/daemon/request_queue.h"
#include "lib/base/limits.h"
#include "lib/base/uuid.h"
#include "lib/base/credential.h"
#include "lib/rpc/rpc.h"

/* A proposal without a result yet. It may outlive its client. */
struct api_request {
	LIST_ENTRY(api_request) of_api;
	struct api_request *next;
	struct api *api;
	struct api_client *client; /* NULL: disconnected */
	uint64_t id;
	void (*then)(struct api_request *r, const Gantry__CommandResult *result); /* NULL: answer with the result */
	char *user;								  /* who sent the request; NULL: root */
	Gantry__Actor *by;
	void *context; /* for `then` */
	void (*free_context)(void *context);
	bool slow;		    /* see checks/checks.h */
	void (*cancel)(void *data); /* called when the client is gone; must not free the request yet */
	void *cancel_data;
	struct buf command;	   /* what was proposed, packed */
	Gantry__CtlJoined *joined; /* join: the answer if the host is accepted */
	Gantry__Host *host;	   /* join: the new host */
	char *secret, *name;	   /* join: the token, and the host that uses it; login: the new token */
	char **pam_groups;	   /* login: as in CmdTokenCreate */
	size_t n_pam_groups;
	char *origin;  /* login: its failures are forgiven when the session begins */
	bool oidc_mfa; /* login: as in Token */

	bool dry_run;
	Gantry__IdempotencyKey *idempotency; /* NULL: none */
	Gantry__DomainAct *guest_command;    /* waits until its idempotency key is claimed */
};

struct api_watch {
	uint64_t id;
	char *user;  /* who gets the answers; NULL: root */
	bool events; /* false: a task */
	uint64_t task_id;
	uint64_t after_id;	       /* events: the newest event that was sent */
	uint64_t task_hash, soft_hash; /* task: hashes of what was sent last */
};

struct api_console;
struct api_login;
struct login_limit;
struct api_fence_test;
struct api_firewall;
struct api_hashing;
struct api_check;
struct api_host_check;
struct api_notify_test;
struct api_query;
struct api_read_barrier;
struct api_repository;
struct api_transfers;
struct api_usage;

struct api_client;

/* Takes ownership of the request. */
typedef void api_request_handler(struct api_client *client, Gantry__CtlMessage *m);

/* A request that waits until this host has caught up with the leader. */
struct api_read_wait {
	struct parked_request parked;
	enum { READ_INDEX_UNUSED, READ_INDEX_NEEDED, READ_INDEX_REQUESTED, READ_INDEX_KNOWN } state;
	uint64_t index; /* the leader's commit index */
	uint64_t deadline_ms;
	api_request_handler *resume;
};

struct api_client {
	struct api_client *next;
	struct api *api;
	struct rpc_conn *conn;
	bool remote, closing;
	bool unprivileged;		   /* a worker, or a user of this host other than root and clusterd's own */
	const Gantry__User *user;	   /* the user of the current request; NULL: root */
	uid_t uid;			   /* of a client on the unix socket */
	const Gantry__CtlMessage *message; /* the current request; NULL between requests */
	const char *refusal;		   /* why the connection is refused once it is open */
	/* The last valid token that the client has sent. What the client has open ends with this token. */
	char token[CREDENTIAL_HEX + 1]; /* its hash; "": none */
	char *name;			/* the token's user */
	bool session;
	bool relayed; /* a clusterctl on another machine keeps this connection of gantry-httpd */
	uint64_t expires_ms;
	uint64_t reviewed; /* the model's index when the token was last found valid */
	uint64_t since_ms; /* when the client connected, or its token ended */
	struct api_request *requests;
	size_t n_requests;
	struct api_watch *watches;
	size_t n_watches;
	struct parked_request *held; /* requests that wait for the reports of all hosts */
	size_t n_held;
	struct api_read_wait read_wait;
	bool state_may_lag;   /* this host could not catch up for the current request */
	uint64_t import_task; /* the client is gantry-import, for this task; 0: it is not */
	struct api_forward *forward;
	struct api_console *console;
	struct api_host_check *host_check;
	struct api_query *image, *guest_command;
	struct api_repository *repository;
	struct api_notify_test *notify_test;
	struct api_key_change *key_change;
	struct api_firewall *firewall;
	struct buf backup; /* the backup that the client is fetching */
};

#define API_REDACTED_BACKUPS 64

struct api {
	uv_loop_t *loop;
	struct api_config config;
	struct api_ops ops;
	void *data;
	struct rpc_listener *unix_listener, *tls_listener;
	struct tls_context *tls;
	struct api_client *clients;
	struct request_queue *queue;
	struct join_tokens tokens;
	/* Those that clients were shown without their secrets (api_tpm_keys.c); the oldest is replaced. */
	Gantry__Backup *redacted_backups[API_REDACTED_BACKUPS];
	size_t n_redacted_backups;
	struct api_hashing *hashing; /* api_users.c; the first one is in the thread pool */
	size_t n_audit_queries;
	LIST_HEAD(, api_request) requests; /* those that are left when the API ends get a NULL as their `api` */
	bool join_running;
	struct thread_job *thread_jobs;	   /* checks/checks.h; the first one runs */
	struct api_encryption *encryption; /* api_backup.c */
	struct api_fence_test *fence_tests;
	struct api_transfers *transfers;
	struct api_import *imports;
	struct api_check *checks; /* running checks of migrations */
	unsigned n_peer_checks;	  /* the same, to other clusters */
	unsigned n_forwards;
	struct api_read_barrier *read_barrier;
	LIST_HEAD(, api_repository) repository_queries; /* until their processes have ended */
	struct api_usage *usage;			/* questions that wait for the usage history's file */
	bool closing;
	uv_timer_t review;	  /* checks users' tokens and rights regularly */
	struct api_login *logins; /* logins without an answer yet */
	struct login_limit *login_limit;
	struct api_factor_user *factor_users;
	struct api_oidc_run *oidc_runs;
	unsigned pending; /* consoles, requests to agents, logins and checks of hosts that have not ended */
	uv_timer_t timer; /* used by api_ca_key.c; closed last */
	struct rpc_call *key_call;
	char *key_host; /* the server of key_call */
	size_t key_requested;
	uint64_t key_stamp; /* of ca.crt and ca.key when the key was last found */
	void (*on_closed)(void *data);
	void *closed_data;
};

static inline const struct model *api__model(const struct api *api)
{
	return api->ops.model(api->data);
}

/* Returns the worker that has forwarded the request, or NULL. m may be NULL. */
static inline const char *api__forwarding_worker(const struct api_client *client, const Gantry__CtlMessage *m)
{
	return m && m->forwarded ? rpc_conn_remote_cert_hostname(client->conn) : NULL;
}

/* Returns what "this host" means to the sender of the current request. */
static inline const char *api__request_host(const struct api_client *client)
{
	return api__forwarding_worker(client, client->message) ?: client->api->config.host;
}

/* What this host remembers about a user who has shown a password or a token. Times are those of the loop. */
struct api_factor_user {
	struct api_factor_user *next;
	char *name;
	char challenge[CREDENTIAL_HEX + 1]; /* the newest one; "": none */
	uint64_t challenge_ms;
};

/* ---- api_read_barrier.c */
/* Returns true, and takes ownership of the request, if it has to wait until this host has caught up with the leader.
 * The client is not read until `resume` gets the request, which takes 4 s at most.
 * frame: what the request was unpacked from; borrowed. */
bool api__defer_until_caught_up(struct api_client *client, Gantry__CtlMessage *m, const struct frame *frame,
				api_request_handler *resume);

/* ---- api_forward.c */
/* Returns whether this host is a worker, and the request is a user's. */
bool api__is_request_for_member(const struct api_client *client, const Gantry__CtlMessage *m);
void api__forward_to_member(struct api_client *client, Gantry__CtlMessage *m);
/* Call this when the client's connection has sent its queue. */
void api__on_forwarded_client_writable(struct api_client *client);
void api__cancel_client_forwarding(struct api_client *client);

/* ---- api_tpm_keys.c */
/* Notes the secrets for a restore that this client may ask for next. */
void api__cache_backup_secrets(struct api *api, const Gantry__Backup *backup);
/* Puts them into the specification. Returns false if they are no longer cached, and it may lack some. */
bool api__restore_backup_secrets(const struct api *api, Gantry__CmdBackupRestore *c);
/* Gives the specifications in a command the keys of their TPMs. -EIO: there are no random numbers. */
int api__add_tpm_keys_to_command(struct api *api, Gantry__Command *command);

/* ---- api_corosync_key.c. It checks the client itself. */
void api__on_corosync_key_request(struct api_client *client, uint64_t id, const Gantry__CtlCorosyncKeyRequest *request);

/* ---- api_repository_key.c */
void api__on_repository_key_change(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *request);
void api__cancel_repository_key_change(struct api_client *client);

/* ---- api_factors.c */
void api__on_second_factor_request(struct api_client *client, uint64_t id, const Gantry__CtlFactors *c);
/* Checks the second factor of a login whose password is right. use->name, borrowed from the model, stays "" if the user
 * has none. -ENOKEY: the login has no code or key; -EKEYREJECTED: the code is wrong, which the cluster has to
 * count; -EACCES: the key is wrong, or too many codes were. */
int api__check_second_factor(struct api *api, const Gantry__CtlLogin *login, Gantry__FactorUse *use, struct err *err);
/* Refuses the login for this reason once the cluster has counted its wrong code. */
void api__count_wrong_code(struct api_request *r, const char *user, const char *why);
/* An api_request.then after -ENOKEY: sends the factors of the user r->name, and a challenge. */
void api__request_second_factor(struct api_request *r, const Gantry__CommandResult *result);

/* ---- api_peers.c */
void api__on_peer_cluster_allow(struct api_client *client, uint64_t id, const Gantry__CtlPeerAllow *requested);
void api__on_peer_cluster_request(struct api_client *client, uint64_t id, const Gantry__CtlPeerCall *call);
/* Checks a migration of the domain to another cluster. */
void api__on_remote_migrate_check(struct api_client *client, uint64_t id, const Gantry__Domain *d,
				  const Gantry__CtlMigrateCheck *requested);

/* ---- api_certificates.c */
/* Returns false if the request is not about certificates. */
bool api__on_certificate_request(struct api_client *client, const Gantry__CtlMessage *m);

/* ---- api_link_probe.c */
void api__on_link_probe(struct api_client *client, uint64_t id, const Gantry__CtlLinkProbe *query);
/* Like api__propose(), but ends the request with STATUS_NEEDS_FORCE if a new address does not work. */
void api__probe_and_propose_link_set(struct api_request *r, const Gantry__Command *command);

/* ---- api_oidc.c */
/* Handles a login through the OpenID provider. origin: the client's address, for the limits. */
void api__on_oidc_login(struct api_client *client, uint64_t id, const Gantry__OidcLogin *requested, const char *origin);
void api__on_oidc_request(struct api_client *client, uint64_t id, const Gantry__CtlOidcRequest *query);
/* Ends all requests to the provider. */
void api__oidc_close(struct api *api);

/* ---- api_firewall.c */
/* Returns false if the request is not about the firewall. */
bool api__on_firewall(struct api_client *client, const Gantry__CtlMessage *m);
/* Ends a question without an answer. NULL is allowed. */
void api__firewall_cancel_query(struct api_firewall *q);

/* ---- api_transfer.c */
void api__volume_transfers_init(struct api *api);
/* Deletes all transfers. */
void api__volume_transfers_close(struct api *api);
/* Returns false if the request is not about a transfer. */
bool api__on_upload_or_download(struct api_client *client, const Gantry__CtlMessage *m);
/* If this is the command of a transfer, lets the transfer have its result. */
void api__bind_cmd_to_volume_transfer(struct api_request *r, const Gantry__Command *command);
/* Continues with the transfers whose tasks have ended. */
void api__volume_transfers_poll(struct api *api);
void api__volume_transfers_client_gone(struct api_client *client);

/* ---- api_audit.c */
/* Returns the address of the HTTPS client for which the message was sent, or NULL. Only gantry-httpd, root and a
 * forwarding worker can name one. */
const char *api__https_client_address(const struct api_client *client, const Gantry__CtlMessage *m);
/* Returns who has sent the client's current request. Work that goes on later has to keep this. Owner: caller. */
Gantry__Actor *api__request_actor(const struct api_client *client);
/* Sets the command's `by`, which it borrows, and its `object`, which the caller frees. */
void api__set_command_actor(const struct api_request *r, Gantry__Command *command);
/* Records the client's current request. */
void api__audit_request(struct api_client *client, Gantry__Status status, const char *why);
/* Records a request that was received earlier. */
void api__audit_request_as_actor(struct api *api, const Gantry__Actor *by, const Gantry__CtlMessage *m,
				 Gantry__Status status, const char *why);
/* Records the client's current request by these words, for a request that does not name its object. */
void api__audit_action(struct api_client *client, const char *action, const char *object, Gantry__Status status,
		       const char *why);
/* Records the current request if it is worth an entry, after its rights were checked. refusal NULL: it is allowed. */
void api__audit_authorization_result(struct api_client *client, const struct err *refusal);
/* Records a client's command if it has ended without reaching the replicated log. */
void api__audit_unlogged_command(struct api_request *r, const Gantry__CommandResult *result);
/* Records a refused login. from: api_request.by of the login. user: the name that the client gave; it is left out
 * unless such a user exists, because it may be a password; NULL: the user is that of `from`. why: for auditors, without
 * secrets. A login that succeeds needs no call: the command of api__begin_login_session() records it. */
void api__audit_refused_login(struct api *api, const Gantry__Actor *from, const char *user, const char *why);

/* ---- the other files */
/* Returns whether the client may send this request; if not, sends it the reason. Sets client->user, and replaces
 * names of domains by uuids. */
bool api__authorize(struct api_client *client, Gantry__CtlMessage *m);
/* Returns whether the request is a login, or has a token that is not in this host's model. */
bool api__authentication_needs_newest_state(struct api_client *client, const Gantry__CtlMessage *m);
/* Sets the limits of a new client, or client->refusal. */
void api__limit_unprivileged_client(struct api_client *client);
/* The same for a client with a certificate, after its handshake. */
void api__limit_worker_client(struct api_client *client);
/* Refuses a request that opens a stream if its user has too many. Returns whether it has. */
bool api__refuse_excess_stream(struct api_client *client, const Gantry__CtlMessage *m);
/* Stores the valid token with this hash as the client's. */
void api__set_client_token(struct api_client *client, const char *hash);
void api__on_login(struct api_client *client, uint64_t id, const Gantry__CtlLogin *login);
/* Ends all logins that wait for PAM or for their refusal. */
void api__logins_close(struct api *api);
void api__watches_free(struct api_client *client);
/* Ends the client's watches and sends it the reason. */
void api__watches_end(struct api_client *client, const char *why);
/* An api_request.then: sends the token r->secret, whose name is r->name. */
void api__send_token(struct api_request *r, const Gantry__CommandResult *result);
/* Returns false if the request is not one of api_users.c. */
bool api__on_users_request(struct api_client *client, const Gantry__CtlMessage *m);
/* Marks the secret parameters of fence devices in a command, whether or not the client has. command may be NULL. */
void api__mark_fence_secrets(Gantry__Command *command);
/* Returns -ENOSPC with a text if the pools have no capacity for these clones. */
int api__check_clone_space(const struct api *api, const Gantry__CmdDomainClone *c, struct err *err);
void api__on_cluster_status(struct api_client *client, uint64_t id);
void api__on_cluster_state_request(struct api_client *client, uint64_t id, const Gantry__CtlModelRequest *request);
void api__on_watch_task(struct api_client *client, uint64_t id, uint64_t task_id);
void api__on_watch_events(struct api_client *client, uint64_t id, const Gantry__CtlWatchEvents *request);
void api__watches_update(struct api_client *client);
void api__on_join_token_request(struct api_client *client, uint64_t id);
void api__on_join(struct api_client *client, uint64_t id, const Gantry__CtlJoin *join);
/* Returns 0 if the host may join. -EACCES: its token is not valid; -EINVAL: its name or address is invalid; -EEXIST:
 * one of them is in use; -ENOTSUP: its release does not fit; -EPERM: this host is a worker; -EAGAIN: this host is in no
 * cluster yet. *ret_waited_for: the host was accepted before, and has not joined yet. */
int api__check_join(struct api *api, const Gantry__CtlJoin *join, bool *ret_waited_for, struct err *err);
void api__on_join_precheck(struct api_client *client, uint64_t id, const Gantry__CtlHostCheck *requested);
void api__join_precheck_client_gone(struct api_client *client);
void api__on_corosync_files_request(struct api_client *client, uint64_t id);
/* Returns true, after sending an error, if this host or the client is a worker and the request is not for workers. */
bool api__refuse_member_only_request(struct api_client *client, const Gantry__CtlMessage *m);
/* Sets client->unprivileged for this request if the client has a certificate: only members are trusted. */
void api__classify_remote_client(struct api_client *client, const Gantry__CtlMessage *m);
/* If a worker has forwarded the authorized request and has to carry it out itself, sends it back and returns true. */
bool api__return_request_to_worker(struct api_client *client, Gantry__CtlMessage *m);
/* Returns the host whose clusterd requests this connection, or NULL after sending an error. */
const Gantry__Host *api__identify_connecting_host(struct api_client *client, uint64_t id, const Gantry__CtlLink *link);
void api__on_ca_key_request(struct api_client *client, uint64_t id);
/* Requests the CA's key from other members whenever this host lacks it. */
void api__fetch_ca_key(struct api *api);
void api__on_membership_check(struct api_client *client, uint64_t id, const Gantry__CtlMembershipCheck *query);
void api__on_quorum_recovery(struct api_client *client, uint64_t id, const Gantry__CtlRecover *request);
void api__on_cluster_backup(struct api_client *client, uint64_t id, const Gantry__CtlBackup *request);
void api__free_cluster_backup(struct api_client *client);
void api__on_overview(struct api_client *client, uint64_t id);
void api__on_simulate_host_failure(struct api_client *client, uint64_t id, const Gantry__CtlWhatIf *request);
void api__on_plan_placement_request(struct api_client *client, uint64_t id, const Gantry__CtlPlanRequest *request);
void api__on_usage_request(struct api_client *client, const Gantry__CtlMessage *m);
void api__usage_client_gone(struct api_client *client);
void api__on_fence_test(struct api_client *client, uint64_t id, const Gantry__CtlFenceTest *request);
void api__on_host_power_on(struct api_client *client, uint64_t id, const Gantry__CtlHostPowerOn *request);
void api__fence_test_step(uv_timer_t *timer);
void api__fence_tests_client_gone(struct api_client *client);
void api__fence_tests_close(struct api *api);
void api__on_notify_test(struct api_client *client, uint64_t id, const Gantry__CtlNotifyTest *request);
/* The client is gone. NULL is allowed. */
void api__notify_test_cancel(struct api_notify_test *t);
void api__on_migrate_check(struct api_client *client, uint64_t id, const Gantry__CtlMigrateCheck *requested);
void api__on_cpu_baseline(struct api_client *client, uint64_t id);
void api__migrate_checks_client_gone(struct api_client *client);
void api__migrate_checks_close(struct api *api);
void api__on_console_open(struct api_client *client, uint64_t id, Gantry__ConsoleOpen *open);
void api__on_console_data(struct api_client *client, const Gantry__ConsoleData *data);
void api__on_console_close(struct api_client *client);
void api__console_client_gone(struct api_client *client);
void api__console_end(struct api_client *client, const char *why);
/* Returns the uuid of the domain whose console is open, or NULL. */
const char *api__console_domain(const struct api_client *client);
void api__on_saved_image_read(struct api_client *client, uint64_t id, const Gantry__CtlImageRead *request);
void api__on_cluster_export(struct api_client *client, uint64_t id, const Gantry__CtlClusterExport *request);
/* Handles cluster_file_compare and cluster_file_apply. */
void api__on_cluster_file(struct api_client *client, const Gantry__CtlMessage *m);
void api__on_repository_request(struct api_client *client, uint64_t id, const Gantry__CtlRepositoryRequest *query);
/* Call this when the client's connection has sent its queue: reads the answers again. */
void api__on_repo_client_writable(struct api_client *client);
/* The client is gone. NULL is allowed. */
void api__repository_cancel_query(struct api_repository *q);
/* Ends the query with this reason, unless the user may still send it. q and user may be NULL. */
void api__repository_recheck_query(struct api_repository *q, const Gantry__User *user, const char *why);
/* Returns NULL after sending the client an error. Owner: caller. */
Gantry__CtlPlanned *api__query_planner(struct api_client *client, uint64_t id, const Gantry__CtlPlanRequest *request);
void api__on_host_live_update(struct api_client *client, uint64_t id, const Gantry__CtlHostLiveUpdate *request);
void api__on_balance_apply(struct api_client *client, uint64_t id, const Gantry__CtlBalanceApply *request);
void api__on_guest_command(struct api_client *client, uint64_t id, const Gantry__DomainAct *act);
void api__on_guest_command_next_part(struct api_client *client);
/* Sends a request to the agent of a host, and passes answers and errors on to the client. *at points to the question
 * until it has ended. Takes ownership of request and about, which names the object in error messages. */
void api__query_agent(struct api_client *client, struct api_query **at, uint64_t id, const Gantry__Host *host,
		      Gantry__AgentMessage *request, char *about);
/* Sends another message to the same agent. Does nothing if the question has ended or is NULL. */
void api__agent_query_send_data(struct api_query *q, const Gantry__AgentMessage *m);
/* Cancels a question whose answer is not needed any more. q may be NULL. */
void api__agent_query_cancel(struct api_query *q);
/* Cancels a question and sends the client the reason. q may be NULL. */
void api__agent_query_deny(struct api_query *q, const char *why);
/* Returns the guest command, or NULL if the question is something else or NULL. */
const Gantry__DomainAct *api__guest_command_of_query(const struct api_query *q);
/* Connects to a host's agent: through its socket on this host, over TLS otherwise. -ENOENT: this host has no
 * certificate yet. Also fails like rpc_connect_unix() or rpc_connect_tls(). */
int api__connect_agent(struct api *api, const Gantry__Host *host, const struct rpc_callbacks *callbacks, void *data,
		       struct rpc_conn **ret, struct err *err);
/* Call this when the client's connection has sent its queue: reads from the console again. */
void api__on_console_client_writable(struct api_client *client);

/* ---- api_client.c */
/* Sends a message without the secrets in it (lib/pb/secrets.h). */
void api__send(struct api_client *client, uint64_t id, Gantry__CtlMessage *message);
/* Sends a message with its secrets. Use this only for secrets that the client has requested explicitly. */
void api__send_with_secrets(struct api_client *client, uint64_t id, Gantry__CtlMessage *message);
void api__send_error(struct api_client *client, uint64_t id, Gantry__Status status, const char *fmt, ...)
	__attribute__((format(printf, 4, 5)));
/* Frees the API if it is closing and all its parts have ended. Call this when a part has ended. */
void api__finish_close_if_idle(struct api *api);
uint64_t api__wall_ms(void);
/* Call this when a client needs the reports of all hosts. Returns whether they are here. */
bool api__subscribe_host_reports(struct api *api);

/* ---- api_request.c */
/* Creates a request for a proposal. Returns NULL if the client has too many, after sending it an error. */
struct api_request *api__request_new(struct api_client *client, uint64_t id);
/* The same for a request that was received earlier. Copies `by`. Returns NULL, after replying with STATUS_RETRY, if the
 * client has LIMIT_API_REQUESTS. */
struct api_request *api__request_new_as_actor(struct api_client *client, uint64_t id, const Gantry__Actor *by);
/* Ends a request that was answered without a proposal. */
void api__request_free(struct api_request *r);
/* Proposes the command, and sends the result to the client if it is still connected. */
void api__propose(struct api_request *r, Gantry__Command *command);
void api__send_result(struct api_client *client, uint64_t id, const Gantry__CommandResult *result);
/* Tells the client that its dry run has passed the checks of a request that proposes no command. */
void api__send_dry_run_passed(struct api_client *client, uint64_t id);
/* Returns true after sending an error if the request asks for a dry run, and has none. */
bool api__refuse_unsupported_dry_run(struct api_client *client, const Gantry__CtlMessage *m);
/* Returns the key of the client's current request, or NULL if it has none. Owner: caller. */
Gantry__IdempotencyKey *api__idempotency_key(const struct api_client *client);
/* Returns true after answering a request whose idempotency key has been used. */
bool api__replay_request(struct api_client *client, const Gantry__CtlMessage *m);
/* Ends the request with this result, without proposing anything. */
void api__end_request_with_status(struct api_request *r, Gantry__Status status, const char *text);
/* Sends the result to the client, which has to be connected. */
void api__send_command_result(struct api_request *r, const Gantry__CommandResult *result);
/* A proposal_cb for an api_request: sends the result to the client if it is still connected. */
void api__on_proposal_result(void *data, const Gantry__CommandResult *result);

/* ---- api_audit_query.c */
/* Returns false if the request is not about the audit log. */
bool api__on_audit_query(struct api_client *client, const Gantry__CtlMessage *m);

/* ---- api_factor_state.c */
void api__second_factors_free(struct api *api);
struct api_factor_user *api__second_factor_state(struct api *api, const char *name);

/* ---- api_session.c */
/* Proposes a session for an authenticated user, and sends its token. password_hash: the one that was checked, or "".
 * factor: the second factor that was used, or NULL. */
void api__begin_login_session(struct api_request *r, const char *user, const char *password_hash,
			      Gantry__FactorUse *factor);
void api__send_login_session(struct api_request *r, const Gantry__CommandResult *result);

/* ---- api_propose.c */
/* Returns false after sending the client an error. */
bool api__fill_random_secret(struct api_client *client, uint64_t id, ProtobufCBinaryData *secret);
/* Checks and completes a client's command, and returns the request for api__propose(), or NULL after replying with an
 * error. by: the actor, if the client's message was handled earlier; otherwise NULL. */
struct api_request *api__prepare_proposal(struct api_client *client, uint64_t id, const Gantry__Actor *by,
					  Gantry__Command *command);
