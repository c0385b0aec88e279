/* Defaults for guests. */
#pragma once

#define GUEST_MACHINE_DEFAULT "pc-q35-7.2"
/* The minimum for current guests (x86-64-v2), used until the processors of the cluster are known. */
#define GUEST_CPU_DEFAULT "Nehalem-v1"
