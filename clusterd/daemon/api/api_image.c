/* Reads the contents of a saved image through an agent that can access it (api_query.c): this host's agent for a
 * shared pool, otherwise the one of the host that has the file. A client connection can read one image at a time. */
#include <stdlib.h>
#include <string.h>

#include "clusterd/daemon/api/api_internal.h"
#include "lib/pb/pb.h"

/* Parses POOL/NAME, HOST:/PATH, or /PATH for a file on this host. */
static Gantry__SavedImage *parse_saved_image_location(const struct model *model, const char *own_host, const char *text)
{
	const char *slash = strchr(text, '/'), *colon = strstr(text, ":/");
	Gantry__SavedImage *image;
	char *part;

	for (size_t i = 0; i < model->state->n_images; i++)
		if (strcmp(model->state->images[i]->place, text) == 0)
			return pb_clone(model->state->images[i]);
	if (!slash)
		return NULL;
	image = PB_NEW(Gantry__SavedImage, gantry__saved_image__init);
	if (slash == text || (colon && colon + 1 == slash)) {
		part = slash == text ? str_dup(own_host) : str_printf("%.*s", (int)(colon - text), text);
		pb_set_string(&image->path, slash);
		pb_set_string(&image->host, part);
	} else {
		part = str_printf("%.*s", (int)(slash - text), text);
		pb_set_string(&image->pool, part);
		pb_set_string(&image->name, slash + 1);
		pb_set_string(&image->host, own_host);
	}
	free(part);
	part = *image->path ? str_printf("%s:%s", image->host, image->path) : str_dup(text);
	pb_set_string(&image->place, part);
	free(part);
	return image;
}

static const Gantry__Host *choose_host_to_read_saved_image(struct api *api, const Gantry__SavedImage *image)
{
	const struct model *model = api->ops.model(api->data);
	const Gantry__Pool *pool = *image->pool ? model_pool(model, image->pool) : NULL;

	return model_host(model, pool && pool->shared ? api->config.host : image->host);
}

void api__on_saved_image_read(struct api_client *client, uint64_t id, const Gantry__CtlImageRead *read)
{
	struct api *api = client->api;
	Gantry__SavedImage *image =
		parse_saved_image_location(api->ops.model(api->data), api__request_host(client), read->image);
	const Gantry__Host *host = image ? choose_host_to_read_saved_image(api, image) : NULL;
	Gantry__AgentMessage *request;

	if (!host || client->image) {
		api__send_error(client, id, host ? STATUS(EXISTS) : STATUS(NO_SUCH),
				host ? "this connection reads an image already"
				     : "'%s' is not an image: use POOL/NAME, HOST:/PATH, or /PATH on this host; see "
				       "'clusterctl image list'",
				read->image);
		if (image)
			gantry__saved_image__free_unpacked(image, NULL);
		return;
	}
	request = PB_NEW(Gantry__AgentMessage, gantry__agent_message__init);
	request->body_case = GANTRY__AGENT_MESSAGE__BODY_IMAGE_READ;
	request->image_read = PB_NEW(Gantry__ImageRead, gantry__image_read__init);
	request->image_read->image = image;
	request->image_read->whole = read->whole;
	api__query_agent(client, &client->image, id, host, request, str_dup(image->place));
}
