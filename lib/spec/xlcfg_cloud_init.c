/* xl.cfg: gantry_cloud_init and gantry_user_data. */
#include <errno.h>

#include "lib/pb/pb.h"
#include "lib/spec/cloud_init.h"
#include "lib/spec/xlcfg_reader.h"

int xlcfg__read_cloud_init(struct xlcfg_reader *r)
{
	const struct xlcfg_setting *list = NULL;
	const char *user_data = NULL;
	struct err why;
	int rc = xlcfg__read_list(r, "gantry_cloud_init", &list);

	if (rc == 0)
		rc = xlcfg__read_string(r, "gantry_user_data", &user_data);
	if (rc < 0 || (!list && !user_data))
		return rc;
	r->spec->cloud_init = PB_NEW(Gantry__CloudInit, gantry__cloud_init__init);
	if (user_data)
		pb_set_string(&r->spec->cloud_init->user_data, user_data);
	for (size_t i = 0; list && i < list->n_items; i++)
		if (cloud_init_parse_option(r->spec->cloud_init, list->items[i].text, &why) < 0)
			return xlcfg__fail_at(&list->items[i].pos, r->err, "gantry_cloud_init: %s", why.text);
	return 0;
}
