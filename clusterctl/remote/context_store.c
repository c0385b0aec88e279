#include "clusterctl/remote/context_store.h"

#include <dirent.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/atomic_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"
#include "lib/pb/pbjson.h"
#include "lib/rpc/pki.h"

#define SUFFIX ".json"
#define CURRENT "current"

/* Returns NULL without a home directory, as in a system service. */
static char *context_directory_path(const char *name, const char *suffix)
{
	const char *config = getenv("XDG_CONFIG_HOME"), *home = getenv("HOME");

	if (config && config[0] == '/')
		return str_printf("%s/gantry/contexts%s%s%s", config, *name ? "/" : "", name, suffix);
	return home && *home ? str_printf("%s/.config/gantry/contexts%s%s%s", home, *name ? "/" : "", name, suffix)
			     : NULL;
}

int context_store_check_name(const char *name, struct err *err)
{
	_cleanup_free_ char *directory = context_directory_path("", "");

	if (strcmp(name, CONTEXT_LOCAL) == 0)
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "the context '" CONTEXT_LOCAL "' stands for this host: name another one");
	if (!pki_host_name_is_valid(name))
		return err_set_status(err, EINVAL, STATUS(USAGE),
				      "invalid context name '%.60s': use letters, digits, '-', '.' and '_'", name);
	return directory ? 0
			 : err_set_status(err, ENOENT, STATUS(USAGE),
					  "contexts need a directory: set HOME or XDG_CONFIG_HOME");
}

static int find_context_file(const char *name, char **ret, struct err *err)
{
	int rc = context_store_check_name(name, err);

	if (rc < 0)
		return rc;
	*ret = context_directory_path(name, SUFFIX);
	if (access(*ret, F_OK) < 0 && errno == ENOENT)
		return err_set_status(err, ENOENT, STATUS(NO_SUCH), "no context '%s'; see 'clusterctl context list'",
				      name);
	return 0;
}

int context_store_load(const char *name, Gantry__ClientContext **ret, struct err *err)
{
	_cleanup_free_ char *path = NULL;
	ProtobufCMessage *message = NULL;
	struct err why = {.text = "it names no cluster"};
	Gantry__ClientContext *context;
	json_error_t syntax;
	json_t *json;
	int rc = find_context_file(name, &path, err);

	if (rc < 0)
		return rc;
	json = json_load_file(path, 0, &syntax);
	rc = json ? pbjson_to_message(json, &gantry__client_context__descriptor, &message, &why)
		  : err_set(&why, EINVAL, "%s", syntax.text);
	json_decref(json);
	context = (Gantry__ClientContext *)message;
	if (rc == 0 && context->n_urls && context->cluster) {
		*ret = context;
		return 0;
	}
	gantry__client_context__free_unpacked(context, NULL);
	return err_set_status(err, EINVAL, STATUS(BAD_DATA),
			      "%s is unusable (%s): run 'clusterctl context delete %s', and log in again", path,
			      why.text, name);
}

static int write_private_file(const char *name, const char *suffix, const char *text, struct err *err)
{
	_cleanup_free_ char *directory = context_directory_path("", ""), *path = context_directory_path(name, suffix),
			    *line = str_printf("%s\n", text);

	return path_make_dirs(directory, 0700, err) ?: atomic_file_write(path, line, strlen(line), 0600, err);
}

int context_store_save(const char *name, const Gantry__ClientContext *context, struct err *err)
{
	json_t *json = pbjson_from_message(&context->base, false);
	_cleanup_free_ char *text = json_dumps(json, JSON_INDENT(2));

	json_decref(json);
	return context_store_check_name(name, err) ?: write_private_file(name, SUFFIX, text ?: "", err);
}

int context_store_delete(const char *name, struct err *err)
{
	_cleanup_free_ char *path = NULL, *current = context_store_current();
	int rc = find_context_file(name, &path, err) ?: atomic_file_delete(path, err);

	return rc == 0 && strcmp(current, name) == 0 ? context_store_set_current(CONTEXT_LOCAL, err) : rc;
}

void context_store_list(char ***names, size_t *n)
{
	_cleanup_free_ char *directory = context_directory_path("", "");
	struct dirent **files = NULL;
	int count = directory ? scandir(directory, &files, NULL, alphasort) : 0;

	for (int i = 0; i < count; i++) {
		char *dot = strrchr(files[i]->d_name, '.');

		if (dot && strcmp(dot, SUFFIX) == 0) {
			*dot = '\0';
			pb_string_append(names, n, files[i]->d_name);
		}
		free(files[i]);
	}
	free(files);
}

char *context_store_current(void)
{
	_cleanup_free_ char *path = context_directory_path(CURRENT, "");
	struct buf text = {0};
	bool is_set = path && atomic_file_read(path, LIMIT_PATH_CHARS, &text, NULL) == 0;
	char *name = str_dup(is_set ? buf_str(&text) : CONTEXT_LOCAL);

	name[strcspn(name, "\n")] = '\0';
	buf_free(&text);
	return name;
}

int context_store_set_current(const char *name, struct err *err)
{
	_cleanup_free_ char *path = context_directory_path(CURRENT, ""), *file = NULL;

	if (strcmp(name, CONTEXT_LOCAL) == 0)
		return path && access(path, F_OK) == 0 ? atomic_file_delete(path, err) : 0;
	return find_context_file(name, &file, err) ?: write_private_file(CURRENT, "", name, err);
}
