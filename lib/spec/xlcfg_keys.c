/* The keys of xl.cfg(5) that are not in the table of fields, and how they are treated. */
#include <errno.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/cleanup.h"
#include "lib/spec/fields.h"
#include "lib/spec/xlcfg_reader.h"

enum key_class {
	KEY_UNKNOWN,
	KEY_READ,      /* read */
	KEY_HVM,       /* read for a full PC, without effect for others */
	KEY_DEFAULT,   /* QEMU always does the same (`fixed`); other values have no effect */
	KEY_NO_EFFECT, /* known to xl or xm, without effect here */
	KEY_XM,	       /* only in files of xm, where it is translated */
};

/* firmware is also a field of full PCs (fields.h): in pv domains it names a boot loader. */
static const struct key {
	const char *name;
	enum key_class class;
	const char *fixed; /* KEY_DEFAULT: the only possible value */
} keys[] = {
	{"builder", KEY_READ},
	{"root", KEY_READ},
	{"extra", KEY_READ},
	{"vnc", KEY_READ},
	{"vnclisten", KEY_READ},
	{"vncdisplay", KEY_READ},
	{"vncunused", KEY_READ},
	{"vncpasswd", KEY_READ},
	{"keymap", KEY_READ},
	{"firmware", KEY_READ},
	{"gantry_user_data", KEY_READ},
	{"usb", KEY_READ},
	{"usbctrl", KEY_READ},
	{"stdvga", KEY_HVM},
	{"bios", KEY_HVM},
	{"usbdevice", KEY_HVM},
	{"acpi_s3", KEY_DEFAULT, "0"},
	{"acpi_s4", KEY_DEFAULT, "0"},
	{"apic", KEY_DEFAULT, "1"},
	{"pae", KEY_DEFAULT, "1"},
	{"hap", KEY_DEFAULT, "1"},
	{"nx", KEY_DEFAULT, "1"},
	{"serial", KEY_DEFAULT, "pty"},
	{"sdl", KEY_DEFAULT, "0"},
	{"opengl", KEY_DEFAULT, "0"},
	{"nographic", KEY_DEFAULT, "0"},
	{"spice", KEY_DEFAULT, "0"},
	{"xen_platform_pci", KEY_DEFAULT, "0"},
	{"gfx_passthru", KEY_DEFAULT, "0"},
	{"pool", KEY_DEFAULT, "Pool-0"},
	{"device_model_version", KEY_DEFAULT, "qemu-xen"},
	{"device_model_stubdomain_override", KEY_DEFAULT, "0"},
	{"tsc_mode", KEY_DEFAULT, "default"},
	{"hdtype", KEY_DEFAULT, "ahci"},
	{"vncviewer", KEY_DEFAULT, "0"},
};

/* The keys of KEY_NO_EFFECT and KEY_XM, each between blanks. */
static const char no_effect[] =
	" shadow_memory display xauthority usbversion soundhw device_model_args "
	"device_model_args_pv device_model_args_hvm device_model_override device_model_user "
	"bootloader_restrict bios_path_override cpuid altp2m altp2mhvm arch argo assist blkdev_start "
	"claim_mode channel console_id dm_restrict driver_domain device_tree dtdev e820_host event_channels "
	"gic_version grant_usage init_seclabel invtsc ioports iomem irqs max_event_channels max_grant_frames "
	"max_grant_version max_maptrack_frames mca_caps mmio_hole msr_relaxed nic p9 passthrough "
	"pci_msitranslate pci_permissive pci_power_mgmt pci_seize pvcalls pvh pvshim pvshim_cmdline "
	"pvshim_extra pvshim_path rdm rdm_mem_boundary seclabel smbios_firmware acpi_firmware "
	"acpi_laptop_slate spiceagent_mouse spicehost spiceport spicetls_port spicedisable_ticketing "
	"spicepasswd spicevdagent spice_clipboard_sharing spiceusbredirection spice_image_compression "
	"spice_streaming_video stubdomain_memory stubdomain_cmdline stubdomain_kernel stubdomain_ramdisk "
	"suppress_spurious_page_faults suspend_cancel sve tee timer_mode timeoffset trap_unmapped_accesses "
	"tsc_native vdispl vsnd vkb_device vkb virtio vnuma vmtrace_buf_kb vpmu vpt_align vscsi vtpm vuart "
	"vendor_device vif2 firmware_override device_model oos period device_model_stubdomain_seclabel slice "
	"latency extratime xend_suspend_evtchn_compat on_xend_stop bootentry loader features vcpu_avail vhpt "
	"blkif netif tpmif irq access_control fda fdb monitor guest_os_type isa target cpuid_check "
	"machine_address_size vncconsole snapshot memory_sharing ";
static const char of_xm[] =
	" nics cpu cpu_cap bootargs restart on_xend_start ip dhcp netmask gateway hostname interface "
	"nfs_server nfs_root ";

static struct key find_xlcfg_key_definition(const char *name)
{
	const struct spec_field *field = spec_field_by_xlcfg_key(name);
	_cleanup_free_ char *token = str_printf(" %s ", name);

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (strcmp(keys[i].name, name) == 0)
			return keys[i];
	if (field)
		return (struct key){name, field->flags & FIELD_HVM ? KEY_HVM : KEY_READ};
	return (struct key){name, strstr(no_effect, token) ? KEY_NO_EFFECT
				  : strstr(of_xm, token)   ? KEY_XM
							   : KEY_UNKNOWN};
}

bool xlcfg__key_has_effect(const char *name)
{
	enum key_class class = find_xlcfg_key_definition(name).class;

	return class == KEY_READ || class == KEY_HVM || class == KEY_XM;
}

/* Returns the key with an effect that differs from the name by one slip, or NULL. */
static const char *find_similar_xlcfg_key(const char *name)
{
	for (const struct spec_field *f = spec_fields; f->key; f++)
		if (str_is_typo_of(name, f->key))
			return f->key;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (keys[i].class != KEY_DEFAULT && str_is_typo_of(name, keys[i].name))
			return keys[i].name;
	return NULL;
}

/* Refuses a probable misspelling of a key that has an effect: the guest could lack its disk. Others give a warning. */
static int handle_unknown_xlcfg_key(struct xlcfg_reader *r, const struct xlcfg_setting *setting)
{
	if (strcmp(setting->key, "gantry_ha") == 0) {
		xlcfg__warn(r, &setting->pos, "key 'gantry_ha' has no effect in a file; use 'create --no-ha'");
		return 0;
	}
	const char *meant = strlen(setting->key) > 2 ? find_similar_xlcfg_key(setting->key) : NULL;
	if (meant)
		return xlcfg__fail_at(&setting->pos, r->err, "unknown key '%.60s'; did you mean '%s'?", setting->key,
				      meant);
	xlcfg__warn(r, &setting->pos, "unknown key '%.60s' is ignored", setting->key);
	return 0;
}

/* Returns whether all values of the setting equal the fixed one. Numbers are compared as numbers. */
static bool xlcfg_value_equals_hardcoded(const struct xlcfg_setting *setting, const char *fixed)
{
	for (size_t i = 0; i < setting->n_items; i++) {
		int64_t have, want;
		const char *text = setting->items[i].text;
		if (!text)
			return false;
		if (xlcfg__parse_integer(text, &have) && xlcfg__parse_integer(fixed, &want) ? (have != 0) != (want != 0)
											    : strcmp(text, fixed) != 0)
			return false;
	}
	return true;
}

int xlcfg__check_unsupported_keys(struct xlcfg_reader *r)
{
	int rc = 0;

	for (size_t i = 0; rc == 0 && i < r->file.n_settings; i++) {
		const struct xlcfg_setting *setting = &r->file.settings[i];
		struct key key = find_xlcfg_key_definition(setting->key);

		if (key.class == KEY_UNKNOWN)
			rc = handle_unknown_xlcfg_key(r, setting);
		else if (key.class == KEY_XM)
			xlcfg__warn(r, &setting->pos,
				    "key '%s' belongs to xm's files and has no effect in xl's; 'create --python' reads "
				    "the file as xm did",
				    key.name);
		else if (key.class == KEY_NO_EFFECT)
			xlcfg__warn(r, &setting->pos, "key '%s' has no effect on this platform", key.name);
		else if (key.class == KEY_DEFAULT && !xlcfg_value_equals_hardcoded(setting, key.fixed))
			xlcfg__warn(r, &setting->pos, "key '%s' has no effect on this platform: it is always %s",
				    key.name, key.fixed);
		else if (key.class == KEY_HVM && r->spec->type != GANTRY__DOMAIN_TYPE__DOMAIN_TYPE_HVM)
			xlcfg__warn(r, &setting->pos, "key '%s' has an effect only with type=\"hvm\"", key.name);
	}
	return rc;
}
