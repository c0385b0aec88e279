/* Sends replies and events to a client, and parses the numbers in its requests. */
#include <string.h>

#include "hypervisor/xenstore/core/xenstore_internal.h"
#include "hypervisor/xenstore/envelope.h"

void xenstore__schedule_client(struct store *store, struct store_client *client)
{
	if (client->to_serve)
		return;
	client->to_serve = true;
	client->next_to_serve = NULL;
	*(store->first_to_serve ? &store->last_to_serve->next_to_serve : &store->first_to_serve) = client;
	store->last_to_serve = client;
}

void xenstore__send_to_client(struct store *store, struct store_client *client, size_t start)
{
	if (client->in_envelopes)
		envelope_wrap_xs_message(&client->out, start, client->session);
	xenstore__schedule_client(store, client);
}

int xenstore__reply(struct request *request, const void *payload, size_t len)
{
	struct xs_header header = request->message.header;
	size_t start = request->client->out.len;

	header.len = (uint32_t)len;
	xs_append_message(&request->client->out, header, payload);
	xenstore__send_to_client(request->store, request->client, start);
	return REPLIED;
}

int xenstore__reply_text(struct request *request, const char *text)
{
	return xenstore__reply(request, text, strlen(text) + 1);
}

bool xenstore__parse_number(const char *text, uint64_t most, uint32_t *ret)
{
	uint64_t number;

	if (!str_parse_number(&text, &number) || *text || number > most)
		return false;
	*ret = (uint32_t)number;
	return true;
}
