#include "lib/spec/cloud_init.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/base/ip_prefix.h"
#include "lib/base/limits.h"
#include "lib/pb/pb.h"

#define KEY "gantry_cloud_init: "
#define ID_CHARS_MAX 64
#define HOSTNAME_CHARS_MAX 253
#define USER_CHARS_MAX 32
#define LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

static const struct {
	const char *key, *field;
} parts[] = {
	{"instance_id", "instance_id"}, {"hostname", "hostname"}, {"ssh_key", "ssh_keys"}, {"user", "user"},
	{"password", "password_hash"},	{"ip", "address"},	  {"gateway", "gateway"},  {"dns", "dns"},
};

static const ProtobufCFieldDescriptor *find_cloud_init_field(size_t part)
{
	return protobuf_c_message_descriptor_get_field_by_name(&gantry__cloud_init__descriptor, parts[part].field);
}

int cloud_init_parse_option(Gantry__CloudInit *c, const char *item, struct err *err)
{
	size_t len = strcspn(item, "=");

	for (size_t i = 0; item[len] == '=' && i < ARRAY_SIZE(parts); i++) {
		const ProtobufCFieldDescriptor *f = find_cloud_init_field(i);
		char **text = (char **)((char *)c + f->offset);

		if (strlen(parts[i].key) != len || strncmp(item, parts[i].key, len) != 0)
			continue;
		if (f->label == PROTOBUF_C_LABEL_REPEATED)
			pb_string_append((char ***)text, (size_t *)((char *)c + f->quantifier_offset), item + len + 1);
		else if ((*text)[0] != '\0')
			return err_set(err, EINVAL, "'%s' is given twice", parts[i].key);
		else
			pb_set_string(text, item + len + 1);
		return 0;
	}
	return err_set(err, EINVAL,
		       "unknown key '%.40s'; known are instance_id=, hostname=, ssh_key=, user=, password=, ip=, "
		       "gateway= and dns=",
		       item);
}

char **cloud_init_to_option_list(const Gantry__DomainSpec *spec, size_t *ret_n)
{
	const Gantry__CloudInit *c = spec->cloud_init;
	char **items = mem_alloc((ARRAY_SIZE(parts) + c->n_ssh_keys + c->n_dns) * sizeof(*items));

	*ret_n = 0;
	for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
		const ProtobufCFieldDescriptor *f = find_cloud_init_field(i);
		const char *at = (const char *)c + f->offset;
		bool list = f->label == PROTOBUF_C_LABEL_REPEATED;
		char *const *texts = list ? *(char *const *const *)at : (char *const *)at;
		size_t n = list ? *(const size_t *)((const char *)c + f->quantifier_offset) : texts[0][0] != '\0';

		for (size_t k = 0; k < n; k++)
			if (texts[k] != c->instance_id || strcmp(c->instance_id, spec->uuid) != 0)
				items[(*ret_n)++] = str_printf("%s=%s", parts[i].key, texts[k]);
	}
	return items;
}

/* ---- which instance it is ---- */

void cloud_init_fill_defaults(Gantry__DomainSpec *spec)
{
	Gantry__CloudInit *c = spec->cloud_init;

	if (!c)
		return;
	if (c->instance_id[0] == '\0')
		pb_set_string(&c->instance_id, spec->uuid);
	if (c->hostname[0] != '\0')
		return;
	pb_set_string(&c->hostname, spec->name);
	/* A domain's name may have characters that hostnames do not allow. */
	for (char *p = c->hostname; *p != '\0'; p++)
		if (*p == '_' || *p == '+')
			*p = '-';
}

void cloud_init_inherit_unset_fields(Gantry__DomainSpec *spec, const Gantry__DomainSpec *was)
{
	if (!was->cloud_init)
		return;
	if (!spec->cloud_init)
		spec->cloud_init = pb_clone(was->cloud_init);
	else if (spec->cloud_init->hostname[0] == '\0')
		pb_set_string(&spec->cloud_init->hostname, was->cloud_init->hostname);
}

void cloud_init_renew_instance_id(Gantry__DomainSpec *spec, const Gantry__DomainSpec *was)
{
	Gantry__CloudInit *c = spec->cloud_init;
	size_t len = strlen(spec->uuid);
	uint64_t count = 1;
	const char *old;

	if (!c || !was->cloud_init)
		return;
	old = was->cloud_init->instance_id;
	if (strcmp(c->instance_id, spec->uuid) == 0)
		pb_set_string(&c->instance_id, old);
	if (strcmp(c->instance_id, old) != 0 || pb_equal(c, was->cloud_init))
		return;
	if (strncmp(old, spec->uuid, len) == 0 && old[len] == '-') {
		old += len + 1;
		str_parse_number(&old, &count);
	}
	_cleanup_free_ char *id = str_printf("%s-%" PRIu64, spec->uuid, count + 1);
	pb_set_string(&c->instance_id, id);
}

void cloud_init_clear_identity(Gantry__DomainSpec *spec)
{
	Gantry__CloudInit *c = spec->cloud_init;

	if (!c)
		return;
	pb_set_string(&c->instance_id, NULL);
	pb_set_string(&c->hostname, NULL);
	pb_set_string(&c->address, NULL);
	pb_set_string(&c->gateway, NULL);
	pb_set_string_array(&c->dns, &c->n_dns, NULL, 0);
}

/* ---- rules ---- */

static bool string_has_only_chars(const char *text, const char *allowed, size_t max)
{
	return text[strspn(text, allowed)] == '\0' && strlen(text) <= max;
}

static bool is_single_line(const char *text)
{
	for (; *text != '\0'; text++)
		if ((unsigned char)*text < 0x20 || *text == 0x7f)
			return false;
	return true;
}

/* Returns whether the line is valid in authorized_keys: options, if any, then the type of the key. */
static bool is_ssh_public_key(const char *line)
{
	static const char *const kinds[] = {"ssh-", "ecdsa-", "sk-"};

	for (size_t i = 0; is_single_line(line) && i < ARRAY_SIZE(kinds); i++) {
		const char *at = strstr(line, kinds[i]);
		if (at && (at == line || at[-1] == ' ') && strchr(at, ' '))
			return true;
	}
	return false;
}

static int check_cloud_init_names_and_keys(const Gantry__CloudInit *c, struct err *err)
{
	size_t len = strlen(c->hostname);

	if (c->instance_id[0] == '\0' || !string_has_only_chars(c->instance_id, LETTERS DIGITS "_.-", ID_CHARS_MAX))
		return err_set(err, EINVAL, KEY "instance_id may have at most %d letters, digits and _ . -",
			       ID_CHARS_MAX);
	if (len == 0 || !string_has_only_chars(c->hostname, LETTERS DIGITS ".-", HOSTNAME_CHARS_MAX) ||
	    strchr(".-", c->hostname[0]) || strchr(".-", c->hostname[len - 1]))
		return err_set(err, EINVAL,
			       KEY "hostname '%.60s' may have letters, digits, . and -, and must begin and end with a "
				   "letter or digit",
			       c->hostname);
	for (size_t i = 0; i < c->n_ssh_keys; i++)
		if (!is_ssh_public_key(c->ssh_keys[i]))
			return err_set(
				err, EINVAL,
				KEY
				"ssh_key '%.20s...' is not a public key; copy it from a file such as id_ed25519.pub",
				c->ssh_keys[i]);
	if (!string_has_only_chars(c->user, LETTERS DIGITS "_-", USER_CHARS_MAX) || strspn(c->user, "-" DIGITS) > 0)
		return err_set(err, EINVAL, KEY "user '%.40s' is not a user name", c->user);
	/* cloud-init would take an unknown format for the password itself. */
	if (c->password_hash[0] != '\0' &&
	    ((strncmp(c->password_hash, "$5$", 3) != 0 && strncmp(c->password_hash, "$6$", 3) != 0) ||
	     !is_single_line(c->password_hash)))
		return err_set(
			err, EINVAL,
			KEY "password must be a hash that begins with $6$ or $5$, as printed by 'openssl passwd -6'");
	return 0;
}

static bool is_plain_ip_address(const char *text)
{
	return !strchr(text, '/') && ip_prefix_is_valid(text);
}

static int check_cloud_init_network(const Gantry__DomainSpec *spec, struct err *err)
{
	const Gantry__CloudInit *c = spec->cloud_init;

	if (c->address[0] == '\0')
		return c->gateway[0] == '\0' && c->n_dns == 0
			       ? 0
			       : err_set(err, EINVAL, KEY "gateway and dns need an ip; without ip the guest uses DHCP");
	if (!strchr(c->address, '/') || !ip_prefix_is_valid(c->address))
		return err_set(err, EINVAL, KEY "ip '%.60s' must have the form 192.0.2.7/24", c->address);
	if (spec->n_nics == 0)
		return err_set(err, EINVAL, KEY "ip is for the first NIC, but the domain has none: add a vif");
	if (c->gateway[0] != '\0' && !is_plain_ip_address(c->gateway))
		return err_set(err, EINVAL, KEY "gateway '%.60s' is not an IP address", c->gateway);
	if (strchr(c->gateway, '.') && !ip_prefix_contains(c->address, c->gateway))
		return err_set(err, EINVAL, KEY "gateway %s is not in the network of %s", c->gateway, c->address);
	for (size_t i = 0; i < c->n_dns; i++)
		if (!is_plain_ip_address(c->dns[i]))
			return err_set(err, EINVAL, KEY "dns '%.60s' is not an IP address", c->dns[i]);
	return 0;
}

int cloud_init_validate_config(const Gantry__DomainSpec *spec, struct err *err)
{
	const Gantry__CloudInit *c = spec->cloud_init;
	size_t size = c ? protobuf_c_message_get_packed_size(&c->base) : 0;
	int rc = c ? check_cloud_init_names_and_keys(c, err) : 0;

	if (rc == 0 && c)
		rc = check_cloud_init_network(spec, err);
	if (rc == 0 && size > LIMIT_CLOUD_INIT_BYTES)
		rc = err_set(err, EFBIG,
			     "gantry_user_data: the data for cloud-init have %zu bytes, the limit is %u: let the guest "
			     "download the rest from a server",
			     size, LIMIT_CLOUD_INIT_BYTES);
	return rc < 0 ? -EINVAL : 0;
}
