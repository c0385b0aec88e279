/* The nftables table "inet gantry_host", which each host has: the part of the guests' isolation that a tap cannot do
 * (docs/internals/isolation.md). It tracks no connections. Pure. */
#pragma once

#include "proto/agent.pb-c.h"

/* Returns the content of the table. goals: with their infrastructure. Owner: caller. */
char *host_guard_build_nft_rules(const Gantry__AgentGoals *goals);
