/* The settings of the whole cluster (`clusterctl cluster set`), as one table. The model checks them by it; clusterctl,
 * gantry-httpd and the file of `cluster apply` read, show and explain them by it. docs/internals/new-setting.md says
 * how to add a setting. Pure. */
#pragma once

#include <stddef.h>

#include "lib/base/err.h"
#include "proto/command.pb-c.h"
#include "proto/model.pb-c.h"

/* SETTING(m, BALANCE_REST): the value as a number, or the default if it was never set. Times are in seconds, rates in
 * bytes per second, no and yes are 0 and 1. Other words have the numbers of their enum (GANTRY__HOST_STOP__*). */
#define SETTING(m, key) settings_get_number(m, GANTRY__SETTING_KEY__SETTING_##key)
uint64_t settings_get_number(const Gantry__ClusterModel *m, Gantry__SettingKey key);
/* Returns a setting that is a list, or NULL if it was never set. */
const Gantry__Setting *settings_find_in_model(const Gantry__ClusterModel *m, Gantry__SettingKey key);
/* Returns the setting time-zone; "" if it was never set. Borrowed. */
const char *settings_get_time_zone(const Gantry__ClusterModel *m);
/* Changes a setting in the model. Takes ownership of s. */
void settings_store_in_model(Gantry__ClusterModel *m, Gantry__Setting *s);

/* Returns "balance-rest", or NULL after the last setting. Keys are numbered from 1 without gaps. */
const char *settings_key_name(Gantry__SettingKey key);
/* The value of s, or the current one in the model, as settings_parse_key_value() reads it. Owner: caller. */
char *settings_format_value(const Gantry__Setting *s);
char *settings_current_value_string(const Gantry__ClusterModel *m, Gantry__SettingKey key);
/* Returns what a form needs to know about a setting. Owner: caller. */
Gantry__SettingDescription *settings_describe(const Gantry__ClusterModel *m, Gantry__SettingKey key);
/* Reads a value. -EINVAL, status 64: no such setting, or an invalid value. Owner of *ret: caller. */
int settings_parse_key_value(const char *name, const char *text, Gantry__Setting **ret, struct err *err);
/* Checks a setting that came as a message. -EINVAL: no such setting, or an invalid value. */
int settings_validate_value(const Gantry__Setting *s, struct err *err);
/* Returns what a setting does, its words and its default. Owner: caller. */
char *settings_help_for_key(Gantry__SettingKey key);
/* Returns the same for all settings, one per line, for `clusterctl help cluster set`. Owner: caller. */
char *settings_help_for_all_keys(void);
