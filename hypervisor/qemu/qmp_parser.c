#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <string.h>

#include "hypervisor/qemu/qmp_parser.h"
#include "lib/base/limits.h"

void qmp_parser_init(struct qmp_parser *p, size_t max_line)
{
	*p = (struct qmp_parser){.max_line = max_line ? max_line : LIMIT_QMP_LINE_BYTES};
}

void qmp_parser_free(struct qmp_parser *p)
{
	buf_free(&p->in);
	p->scanned = 0;
}

void qmp_parser_feed(struct qmp_parser *p, const void *data, size_t len)
{
	buf_append(&p->in, data, len);
}

void qmp_message_clear(struct qmp_message *m)
{
	json_decref(m->root);
	*m = (struct qmp_message){0};
}

static int parse_qmp_error(struct qmp_message *m, json_t *error, struct err *err)
{
	m->kind = QMP_MESSAGE_ERROR;
	m->name = json_string_value(json_object_get(error, "class"));
	m->desc = json_string_value(json_object_get(error, "desc"));
	if (!m->name || !m->desc)
		return err_set(err, EPROTO, "QEMU sent an error without class or description");
	return 0;
}

static int classify_qmp_message(struct qmp_message *m, struct err *err)
{
	json_t *part;

	part = json_object_get(m->root, "id");
	if (json_is_integer(part) && json_integer_value(part) >= 0) {
		m->has_id = true;
		m->id = (uint64_t)json_integer_value(part);
	}
	if ((part = json_object_get(m->root, "event"))) {
		m->kind = QMP_MESSAGE_EVENT;
		m->name = json_string_value(part);
		m->body = json_object_get(m->root, "data");
		return m->name ? 0 : err_set(err, EPROTO, "QEMU sent an event whose name is not a string");
	}
	if ((part = json_object_get(m->root, "return"))) {
		m->kind = QMP_MESSAGE_RETURN;
		m->body = part;
		return 0;
	}
	if ((part = json_object_get(m->root, "error")))
		return parse_qmp_error(m, part, err);
	if ((part = json_object_get(m->root, "QMP"))) {
		m->kind = QMP_MESSAGE_GREETING;
		m->body = part;
		return 0;
	}
	return err_set(err, EPROTO, "QEMU sent a message that is neither greeting, event, return nor error");
}

/* QEMU writes unsigned numbers of 64 bits, such as the registers of a crashed guest, and Jansson reads only signed
 * ones. Parses the line with the signed numbers that have the same bits. */
static json_t *parse_json_with_uint64(const char *line, size_t len, json_error_t *bad)
{
	struct buf text = {0};
	bool quoted = false;
	json_t *root;

	for (size_t i = 0, n; i < len; i += n) {
		uint64_t value = 0;
		bool fits = !quoted && (i == 0 || !strchr("-.0123456789", line[i - 1]));

		for (n = 0; fits && i + n < len && isdigit((unsigned char)line[i + n]); n++)
			fits = !ckd_mul(&value, value, 10) && !ckd_add(&value, value, line[i + n] - '0');
		if (fits && value > INT64_MAX) {
			buf_printf(&text, "%" PRId64, (int64_t)value);
			continue;
		}
		n = quoted && line[i] == '\\' && i + 1 < len ? 2 : 1;
		quoted ^= line[i] == '"';
		buf_append(&text, line + i, n);
	}
	root = json_loadb((const char *)text.data, text.len, JSON_ALLOW_NUL, bad);
	buf_free(&text);
	return root;
}

static int parse_qmp_line(const char *line, size_t len, struct qmp_message *ret, struct err *err)
{
	struct qmp_message m = {0};
	json_error_t bad;
	int rc;

	m.root = json_loadb(line, len, JSON_ALLOW_NUL, &bad);
	if (!m.root && json_error_code(&bad) == json_error_numeric_overflow)
		m.root = parse_json_with_uint64(line, len, &bad);
	if (!m.root)
		return err_set(err, EPROTO, "QEMU sent a line that is not JSON: %s (byte %d)", bad.text, bad.position);
	if (!json_is_object(m.root))
		rc = err_set(err, EPROTO, "QEMU sent a line that is not a JSON object");
	else
		rc = classify_qmp_message(&m, err);
	if (rc < 0) {
		qmp_message_clear(&m);
		return rc;
	}
	*ret = m;
	return 1;
}

static bool is_blank_line(const char *line, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (line[i] != '\r' && line[i] != ' ')
			return false;
	return true;
}

int qmp_parser_next(struct qmp_parser *p, struct qmp_message *ret, struct err *err)
{
	const char *start, *end;
	size_t len;
	int rc;

	for (;;) {
		start = (const char *)p->in.data;
		end = p->in.len > p->scanned ? memchr(start + p->scanned, '\n', p->in.len - p->scanned) : NULL;
		len = end ? (size_t)(end - start) : p->in.len;
		if (len > p->max_line)
			return err_set(err, EFBIG, "QEMU sent a line of more than %zu bytes", p->max_line);
		if (!end) {
			p->scanned = p->in.len;
			return 0;
		}
		rc = is_blank_line(start, len) ? 0 : parse_qmp_line(start, len, ret, err);
		buf_consume(&p->in, len + 1);
		p->scanned = 0;
		if (rc)
			return rc;
	}
}
