#include "clusterctl/import/takeover/source.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/cleanup.h"
#include "lib/base/limits.h"
#include "proto/model.pb-c.h"
#include "lib/pb/pb.h"

int source_ssh_command(struct source *s, const char *const *argv, char **ret)
{
	_cleanup_free_ char *out = NULL;
	int rc = s->run(s->data, argv, NULL, SOURCE_TIMEOUT_S, &out, s->err);

	if (rc < 0 || !ret)
		return rc;
	s->listed_bytes += s->listing ? strlen(out) : 0;
	/* As an error of the connection, it ends the command. */
	if (s->listing && s->listed_bytes > LIMIT_TAKEOVER_BYTES)
		return err_set_status(s->err, ENOTCONN, STATUS(BAD_DATA),
				      "%s describes its machines with more than %u MiB", s->url,
				      LIMIT_TAKEOVER_BYTES >> 20);
	json_auto_t *checked = json_string(out);
	if (!checked)
		return err_set_status(s->err, EINVAL, STATUS(BAD_DATA), "the answer to '%s %.200s' is not UTF-8",
				      argv[0], argv[1] ? argv[1] : "");
	*ret = TAKE_PTR(out);
	return 0;
}

int source_ssh_command_with_stdin(struct source *s, const char *const *argv, const char *input)
{
	_cleanup_free_ char *out = NULL;

	return s->run(s->data, argv, input, SOURCE_TIMEOUT_S, &out, s->err);
}

int source_ssh_command_with_timeout(struct source *s, const char *const *argv, uint32_t timeout_s)
{
	_cleanup_free_ char *out = NULL;

	return s->run(s->data, argv, NULL, timeout_s, &out, s->err);
}

int source_ssh_command_json(struct source *s, const char *const *argv, json_t **ret)
{
	_cleanup_free_ char *out = NULL;
	int rc = source_ssh_command(s, argv, &out);

	if (rc == 0 && !(*ret = json_loads(out, 0, NULL)))
		return err_set_status(s->err, EINVAL, STATUS(BAD_DATA), "the answer to '%s %s' is not JSON", argv[0],
				      argv[1]);
	return rc;
}

int source_write_remote_file(struct source *s, const struct machine *m, const char *path, const char *text)
{
	const char *slash = strrchr(path, '/');
	_cleanup_free_ char *fresh = str_printf("%.*s/gantry-%08x.tmp", slash ? (int)(slash - path) : 0, path,
						str_hash(m->id)),
			    *to = str_printf("of=%s", fresh);
	int rc = source_ssh_command_with_stdin(
		s, ARGV("dd", to, "bs=1M", "iflag=fullblock", "conv=fsync", "status=none"), text);

	return rc == 0 ? source_ssh_command(s, ARGV("mv", "-fT", fresh, path), NULL) : rc;
}

int source_has_remote_file(struct source *s, const char *path, bool *ret)
{
	int rc = source_ssh_command(s, ARGV("test", "-e", path), NULL);

	*ret = rc == 0;
	return rc == -EIO ? 0 : rc;
}

int source_add_own_process(struct source *s, const char *const *argv, struct live_disks *live)
{
	_cleanup_free_ char *pid = NULL;
	int rc = source_ssh_command(s, argv, &pid);

	if (rc == 0)
		json_object_setn_new(live->own_users, pid, strspn(pid, "0123456789"), json_true());
	return rc == -EIO ? 0 : rc;
}

char *source_sanitize_text(char *text)
{
	for (char *p = text; *p != '\0'; p++)
		*p = *p < ' ' || *p > '~' ? '?' : *p;
	return text;
}

int source_add_takeover_vm(struct source *s, const char *id, const char *place, struct machine **ret)
{
	if (s->n_machines == LIMIT_DOMAINS)
		return err_set_status(s->err, E2BIG, STATUS(BAD_DATA),
				      "%s has more machines than a cluster can have (%d)", s->url, LIMIT_DOMAINS);
	struct machine *m = *ret = mem_alloc(sizeof(*m));
	m->id = source_sanitize_text(str_dup(id));
	m->place = source_sanitize_text(str_dup(place));
	m->facts = json_object();
	m->disks = json_array();
	m->networks = json_object();
	if (strcmp(m->id, id) != 0 || strcmp(m->place, place) != 0 || id[0] == '-' || id[0] == '\0')
		machine_block_takeover(m, "its name begins with '-' or is not ASCII: rename it at the source");
	if (!s->kind->is_cluster && id[0] != '\0' && id[strspn(id, "0123456789")] == '\0')
		machine_block_takeover(
			m, "its name is a number, which xl and virsh take for the ID of another domain: rename it");
	s->machines = mem_realloc(s->machines, (s->n_machines + 1) * sizeof(*s->machines));
	s->machines[s->n_machines++] = m;
	return 0;
}

struct machine *source_find_takeover_vm(const struct source *s, const char *id)
{
	for (size_t i = 0; i < s->n_machines; i++)
		if (strcmp(s->machines[i]->id, id) == 0)
			return s->machines[i];
	return NULL;
}

void source_free_takeover_state(struct source *s)
{
	for (size_t i = 0; i < s->n_machines; i++) {
		struct machine *m = s->machines[i];
		free(m->id);
		free(m->place);
		free(m->config);
		free(m->record);
		free(m->old_uuid);
		json_decref(m->facts);
		json_decref(m->disks);
		json_decref(m->networks);
		if (m->spec)
			gantry__domain_spec__free_unpacked(m->spec, NULL);
		gantry__ha_policy__free_unpacked(m->policy, NULL);
		xlcfg_warnings_free(&m->losses);
		xlcfg_warnings_free(&m->obstacles);
		free(m);
	}
	free(s->machines);
	json_decref(s->facts);
	json_decref(s->configured);
}

const char *machine_domain_name(const struct machine *m)
{
	return m->spec && m->spec->name[0] != '\0' ? m->spec->name : m->id;
}

static void add_unique_message(struct xlcfg_warnings *list, const char *fmt, va_list args)
{
	char text[ERR_TEXT_MAX];

	vsnprintf(text, sizeof(text), fmt, args);
	if (!pb_strings_contain(list->lines, list->n, source_sanitize_text(text)))
		xlcfg_warnings_add(list, str_dup(text));
}

void machine_block_takeover(struct machine *m, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	add_unique_message(&m->obstacles, fmt, args);
	va_end(args);
}

void machine_warn_not_imported(struct machine *m, const char *fmt, ...)
{
	va_list args;

	va_start(args, fmt);
	add_unique_message(&m->losses, fmt, args);
	va_end(args);
}

void machine_set_firmware_location(struct machine *m, const char *part, const char *address, bool qcow2)
{
	json_object_set_new(m->facts, part,
			    json_pack("{s:s, s:s, s:O*}", "from", address, "format", qcow2 ? "qcow2" : "raw", "options",
				      json_object_get(m->facts, address)));
}

void machine_warn_firmware_skipped(struct machine *m, const char *part, const char *why)
{
	if (strcmp(part, MACHINE_TPM) == 0)
		machine_warn_not_imported(m, "the contents of its TPM, so BitLocker will ask for its recovery key: %s",
					  why);
	else
		machine_warn_not_imported(m, "its UEFI variables, so rehearse to see whether it boots: %s", why);
	json_object_del(m->facts, part);
}

int machine_block_takeover_on_error(struct source *s, struct machine *m, int rc)
{
	if (rc == 0 || rc == -EINTR || rc == -ENOTCONN)
		return rc;
	machine_block_takeover(m, "%s", s->err->text);
	*s->err = (struct err){0};
	return 0;
}

const Gantry__Nic *machine_find_nic(const Gantry__DomainSpec *spec, const char *mac)
{
	for (size_t i = 0; i < spec->n_nics; i++)
		if (strcasecmp(spec->nics[i]->mac, mac) == 0)
			return spec->nics[i];
	return NULL;
}

bool machine_is_nic_unchanged(const Gantry__DomainSpec *was, const Gantry__DomainSpec *now, const char *mac)
{
	const Gantry__Nic *a = machine_find_nic(was, mac), *b = machine_find_nic(now, mac);

	return a && b && strcmp(a->bridge, b->bridge) == 0 && strcmp(a->vlan, b->vlan) == 0 &&
	       strcmp(a->model, b->model) == 0;
}

const char *source_json_get_string(const json_t *object, const char *key)
{
	const char *text = json_string_value(json_object_get(object, key));

	return text ? text : "";
}

bool source_str_has_prefix(const char *text, const char *begin)
{
	return strncmp(text, begin, strlen(begin)) == 0;
}

char *source_buf_to_string(struct buf *text)
{
	char *copy = str_dup(buf_str(text));

	buf_free(text);
	return copy;
}
