/* Targets of notifications (NotifyTarget in proto/notify.proto): mailboxes and webhooks. Pure. */
#pragma once

#include "lib/base/err.h"
#include "proto/model.pb-c.h"

/* Checks all that a user sets but the name. What passes can be put into a mail's or a request's header as it is.
 * -EINVAL, status 65; the text has no secrets. */
int notify_target_check(const Gantry__NotifyTarget *t, struct err *err);
/* Sets the fields that follow from those of a valid target: the server of a webhook. */
void notify_target_set_webhook_server(Gantry__NotifyTarget *t);
/* Returns the target with this name, or NULL. Borrowed. */
Gantry__NotifyTarget *notify_target_find(const Gantry__ClusterModel *s, const char *name);
/* Returns where its messages go, without secrets: "ops@example.com by smtps://mail.example.com". Owner: caller. */
char *notify_target_to_string(const Gantry__NotifyTarget *t);
/* Returns the sender of a valid target's mails: `from`, the user if that is an address, or gantry@ with the domain of
 * the first recipient. Owner: caller. */
char *notify_target_mail_sender(const Gantry__NotifyTarget *t);
bool notify_target_accepts_severity(const Gantry__NotifyTarget *t, const Gantry__Notice *notice);
/* Returns the oldest notice that the target still has to get, or NULL. Borrowed. */
const Gantry__Notice *notify_target_next_unsent_notice(const Gantry__ClusterModel *s, const Gantry__NotifyTarget *t);
/* The same among the notices with a higher id. */
const Gantry__Notice *notify_target_unsent_notice_after(const Gantry__ClusterModel *s, const Gantry__NotifyTarget *t,
							uint64_t id);

/* Returns the position of the finding with the same severity, kind and subject, or n. */
size_t notify_index_of_health_finding(Gantry__Finding *const *list, size_t n, const Gantry__Finding *f);
