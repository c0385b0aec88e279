#include "lib/base/unix_clients.h"

#include <linux/net.h>
#include <stdio.h>
#include <string.h>

bool unix_clients_exist(const char *path)
{
	FILE *sockets = fopen("/proc/net/unix", "re");
	char line[512];
	bool found = false;

	while (sockets && !found && fgets(line, sizeof(line), sockets)) {
		unsigned state;
		int name = 0;

		line[strcspn(line, "\n")] = '\0';
		/* The server's end of a connection has the name of the socket that listens. */
		found = sscanf(line, "%*s %*s %*s %*s %*s %x %*s %n", &state, &name) == 1 && name > 0 &&
			state != SS_UNCONNECTED && strcmp(line + name, path) == 0;
	}
	if (sockets)
		fclose(sockets);
	return found;
}
