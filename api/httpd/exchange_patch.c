/* PATCH of an object: reads it, and sends the change. */
#include <errno.h>
#include <string.h>

#include "api/httpd/exchange_internal.h"
#include "api/httpd/object_patch.h"
#include "lib/base/cleanup.h"
#include "lib/pb/pb.h"

#define PATCH_TRIES 10 /* when others keep changing the same object */

/* Returns whether the object still has the tag that the client sent in If-Match; true without If-Match. */
static bool matches(const struct exchange *x, const void *object)
{
	char tag[DOMAIN_TAG_CHARS];

	x->match.route->patch->tag(object, tag);
	return !*x->if_match || strcmp(x->if_match, "*") == 0 ||
	       (x->if_match[0] == '"' && strncmp(x->if_match + 1, tag, DOMAIN_TAG_CHARS - 1) == 0);
}

static void answer_overtaken(struct exchange *x)
{
	_cleanup_free_ char *text =
		str_printf("the %s has been changed in the meantime: read it again and repeat your change",
			   x->match.route->patch->what);

	exchange__answer_code(x, 412, STATUS(RETRY), text);
}

/* Changes the object that was read. clusterd refuses if it has changed since. */
static void patch_object(struct exchange *x)
{
	const struct object_patch *patch = x->match.route->patch;
	const void *object = patch->find(x->model->model, x->match.names[0]);
	Gantry__CtlMessage *change;
	struct err err = {0};

	if (!object && x->match.n_names == 0) {
		exchange__answer_problem(x, STATUS(PERMISSION), false,
					 "the right 'view' on the cluster is missing; 'clusterctl grant' gives it");
	} else if (!object) {
		err_set(&err, ENOENT, "no %s '%s'; see 'clusterctl %s'", patch->what, x->match.names[0], patch->list);
		exchange__answer_problem(x, STATUS(NO_SUCH), false, err.text);
	} else if (!matches(x, object)) {
		answer_overtaken(x);
	} else if (patch->message_of(x->model->model, object, x->body, &change, &err) < 0) {
		exchange__answer_problem(x, (Gantry__Status)err.status, false, err.text);
	} else if (!change) {
		exchange__answer_json(x, 200,
				      json_pack("{s:o}", "text",
						json_sprintf("%s is unchanged", x->match.n_names > 0 ? x->match.names[0]
												     : "the cluster")));
	} else {
		gantry__ctl_message__free_unpacked(x->question, NULL);
		x->question = change;
		exchange__send_question(x);
	}
}

void exchange__ask_patch(struct exchange *x)
{
	exchange__ask_model(x, x->match.route->patch->kinds, patch_object);
}

/* If the other change has changed this object, a client that sent If-Match gets an error then. */
bool exchange__patch_again(struct exchange *x)
{
	if (x->use_model != patch_object)
		return false;
	if (++x->tries == PATCH_TRIES) {
		answer_overtaken(x);
		return true;
	}
	gantry__ctl_model__free_unpacked(x->model, NULL);
	x->model = NULL;
	gantry__ctl_message__free_unpacked(x->question, NULL);
	exchange__ask_patch(x);
	exchange__send_question(x);
	return true;
}
