/* export, showcmd: convert domains to files and to QEMU's command line. */
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "lib/cluster/guest/run_record.h"
#include "lib/cluster/next_spec.h"
#include "clusterctl/cmd.h"
#include "clusterctl/import/domain_file.h"
#include "lib/base/cleanup.h"
#include "lib/base/hostconf.h"
#include "lib/base/paths.h"
#include "lib/pb/pb.h"
#include "hypervisor/qemu/qemu_preview.h"
#include "lib/formats/libvirt_xml.h"
#include "lib/spec/spec.h"
#include "lib/spec/xlcfg.h"

/* Returns the specification of DOMAIN|FILE. *ret_model: the model that has the domain, or NULL for a file. Owner of
 * both: caller. */
static int load_spec_of_domain_or_file(struct invocation *inv, Gantry__DomainSpec **ret, Gantry__CtlModel **ret_model)
{
	int rc;

	*ret_model = NULL;
	if (cmd_argument_is_file(inv->args[0]))
		return domain_file_read(inv, inv->args[0], NULL, 0, NULL, ret);
	rc = cmd_fetch_cluster_state_subset(inv,
					    &(struct model_needs){.kinds = NEEDS(HOST) | NEEDS(POOL) | NEEDS(DOMAIN),
								  .domains = inv->args,
								  .n_domains = 1,
								  .secrets_of = inv->args[0]},
					    ret_model);
	if (rc < 0)
		return rc;
	const Gantry__Domain *d = view_find_domain(*ret_model, inv->args[0]);
	if (!d) {
		gantry__ctl_model__free_unpacked(*ret_model, NULL);
		*ret_model = NULL;
		return err_set_status(&inv->err, ENOENT, STATUS(NO_SUCH),
				      "no domain or file '%.60s'; see 'clusterctl list'", inv->args[0]);
	}
	*ret = pb_clone(d->spec);
	return 0;
}

static void free_domain_spec_and_model(Gantry__DomainSpec *spec, Gantry__CtlModel *model)
{
	if (spec)
		gantry__domain_spec__free_unpacked(spec, NULL);
	if (model)
		gantry__ctl_model__free_unpacked(model, NULL);
}

int cmd_export(struct invocation *inv)
{
	const char *format = invocation_option(inv, "format");
	Gantry__DomainSpec *spec = NULL;
	Gantry__CtlModel *model;
	int rc;

	if (!format)
		format = "xl";
	if (strcmp(format, "xl") != 0 && strcmp(format, "xml") != 0 && strcmp(format, "json") != 0 &&
	    strcmp(format, "ova") != 0)
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "invalid --format '%.20s': use xl, xml, json or ova", format);
	if (strcmp(format, "ova") != 0 && invocation_option(inv, "to"))
		return err_set_status(&inv->err, EINVAL, STATUS(USAGE),
				      "--to is only for --format ova; redirect the output with '>' instead");
	if (strcmp(format, "ova") == 0)
		return cmd_export_ova(inv);
	rc = load_spec_of_domain_or_file(inv, &spec, &model);
	if (rc == 0 && model)
		next_spec_clear_auto_values(spec);
	/* libvirt keeps the ID in the definition, for a guest that moves there. */
	if (rc == 0 && model && strcmp(format, "xml") == 0)
		pb_set_string(&spec->vm_genid, view_find_domain(model, inv->args[0])->spec->vm_genid);
	if (rc == 0 && strcmp(format, "json") == 0) {
		rc = output_print_object(OUTPUT_JSON, domain_file_to_json(spec), &inv->err);
	} else if (rc == 0) {
		_cleanup_free_ char *text = strcmp(format, "xl") == 0 ? xlcfg_write(spec) : libvirt_xml_write(spec);
		fputs(text, stdout);
	}
	free_domain_spec_and_model(spec, model);
	return rc;
}

/* Uses the host's settings if there are any, and KVM if it is available. */
static const char *choose_qemu_accelerator(const Gantry__DomainSpec *spec, const struct hostconf *conf)
{
	const char *accel = run_record_accel_at_boot(spec, conf->accel ?: "auto");

	if (strcmp(accel, "auto") != 0)
		return accel;
	return access("/dev/kvm", R_OK | W_OK) == 0 ? "kvm" : "tcg";
}

static int build_qemu_arguments(struct invocation *inv, const Gantry__DomainSpec *spec, const Gantry__CtlModel *model,
				char ***ret)
{
	struct qemu_preview p = {.spec = spec, .state = model ? model->model : NULL, .now_s = time(NULL)};
	struct hostconf conf = {0};
	int rc;

	if (hostconf_read(PATH_HOST_CONFIG, &conf, NULL) < 0)
		conf = (struct hostconf){0};
	p.domain = model ? view_find_domain(model, inv->args[0]) : NULL;
	p.binary = conf.qemu_binary;
	p.accel = choose_qemu_accelerator(spec, &conf);
	rc = qemu_preview_arguments(&p, ret, &inv->err);
	hostconf_free(&conf);
	return rc;
}

/* Quotes a word for a shell. */
static void append_shell_quoted(struct buf *out, const char *arg)
{
	static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_@%+=:,./-";

	if (arg[0] != '\0' && arg[strspn(arg, plain)] == '\0') {
		buf_append(out, arg, strlen(arg));
		return;
	}
	buf_append(out, "'", 1);
	for (; *arg != '\0'; arg++)
		buf_append(out, *arg == '\'' ? "'\\''" : arg, *arg == '\'' ? 4 : 1);
	buf_append(out, "'", 1);
}

static int print_qemu_arguments(struct invocation *inv, char *const *v)
{
	json_t *list = json_array();
	struct buf line = {0};

	for (size_t i = 0; v[i]; i++) {
		json_array_append_new(list, json_string(v[i]));
		buf_append(&line, " ", i > 0);
		append_shell_quoted(&line, v[i]);
	}
	int rc = 0;
	if (inv->format == OUTPUT_JSON || inv->format == OUTPUT_YAML) {
		json_t *object = json_object();
		json_object_set(object, "arguments", list);
		rc = output_print_object(inv->format, object, &inv->err);
	} else {
		puts(buf_str(&line));
	}
	json_decref(list);
	buf_free(&line);
	return rc;
}

int cmd_showcmd(struct invocation *inv)
{
	Gantry__DomainSpec *spec = NULL;
	Gantry__CtlModel *model;
	char **v = NULL;
	int rc = load_spec_of_domain_or_file(inv, &spec, &model);

	if (rc == 0)
		rc = build_qemu_arguments(inv, spec, model, &v);
	if (rc == 0)
		rc = print_qemu_arguments(inv, v);
	strv_free(v);
	free_domain_spec_and_model(spec, model);
	return rc;
}
