/* What a server sends to the client of a websocket: its HTTP response, or frames. */
#include <stdlib.h>
#include <string.h>

#include "lib/rpc/websocket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct websocket *ws = mem_alloc(sizeof(*ws));
	struct frame_parser parser = {0};

	strcpy(ws->accept, "key");
	buf_append(&ws->in, data, size);
	websocket_read_upgrade(ws, NULL);
	/* Only an incomplete control frame may be left. */
	if ((websocket_read(ws, &parser, NULL) == 0 && ws->in.len > 126) || parser.in.len > size)
		abort();
	frame_parser_free(&parser);
	websocket_free(ws);
	return 0;
}
