/* Who is connected to a unix socket of another program, from /proc/net/unix. */
#pragma once

/* Returns whether anybody is connected, or waits to be accepted. A connection counts until the server has closed it,
 * too. path: to which the server's socket was bound, in this network namespace. */
bool unix_clients_exist(const char *path);
