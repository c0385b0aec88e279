/* The IP addresses of this host. */
#pragma once

/* Returns whether an interface of this host has this IP, including the loopback interface. */
bool local_address_is_assigned(const char *ip);
