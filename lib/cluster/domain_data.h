/* A domain's own part of XenStore: what its guest and its administrator have written below /local/domain/ID, outside
 * the directories that describe its hardware. The cluster keeps it, so that it goes with the domain. Pure.
 *
 * The store of the domain's host is the original, and the host reports all of it. An administrator's command changes
 * the cluster's copy and adds a numbered DataWrite. That write overrules reports until one says that the store has got
 * it. */
#pragma once

#include <stddef.h>

#include "proto/model.pb-c.h"

#define DOMAIN_DATA_PERMISSIONS_CHARS 128

/* The directories that every guest owns; NULL-terminated. */
extern const char *const domain_data_guest_directories[];
/* Returns whether the key is one of them. */
bool domain_data_is_guest_xs_dir(const char *key);

/* Returns why the key, which is relative to /local/domain/ID, cannot be one of the own part; NULL: it can. */
const char *domain_data_validate_xs_key(const char *key);
/* Returns a new node. The value may have any bytes. Owner: caller. */
Gantry__DataNode *domain_data_xs_node_new(const char *key, const void *value, size_t len);
/* Returns the node's value, whether it is text or not. */
ProtobufCBinaryData domain_data_xs_node_value(const Gantry__DataNode *node);
/* Returns the node with this key, or NULL. data may be NULL. */
Gantry__DataNode *domain_data_find_xs_key(const Gantry__DomainData *data, const char *key);
/* Adds the node, or replaces the one with its key. Takes ownership. */
void domain_data_put_xs_key(Gantry__DomainData *data, Gantry__DataNode *node);
/* Removes the key and all below it. Returns how many nodes that were. */
size_t domain_data_remove_xs_subtree(Gantry__DomainData *data, const char *key);
/* Return what counts towards LIMIT_DATA_BYTES. data may be NULL. */
size_t domain_data_xs_node_bytes(const Gantry__DataNode *node);
size_t domain_data_xenstore_bytes(const Gantry__DomainData *data);
/* Returns whether the nodes are valid, sorted and within the limits. */
bool domain_data_xs_nodes_are_valid(const Gantry__DomainData *data);

/* Records that an administrator has set or removed the key. Earlier writes that this one undoes are dropped. */
void domain_data_log_admin_xs_write(Gantry__DomainData *data, const char *key, bool remove);
/* Returns the number of the newest write. data may be NULL. */
uint64_t domain_data_last_xs_write_seq(const Gantry__DomainData *data);
/* Returns what the cluster has after a host's report: the reported nodes, and the writes that the host has not got yet.
 * known may be NULL. Owner: caller. */
Gantry__DomainData *domain_data_merge_xs_report(const Gantry__DomainData *known, const Gantry__DomainData *reported);
/* Returns whether that differs from `known`. A report from before the last confirmed write is no news. */
bool domain_data_xs_report_differs(const Gantry__DomainData *known, const Gantry__DomainData *reported);
