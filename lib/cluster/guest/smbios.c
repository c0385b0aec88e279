#include "lib/cluster/guest/smbios.h"

#include <string.h>

const struct smbios_field smbios_fields[] = {
	{"bios_vendor", SMBIOS_BIOS, "vendor"},
	{"bios_version", SMBIOS_BIOS, "version"},
	{"bios_date", SMBIOS_BIOS, "date"},
	{"system_manufacturer", SMBIOS_SYSTEM, "manufacturer"},
	{"system_product_name", SMBIOS_SYSTEM, "product"},
	{"system_version", SMBIOS_SYSTEM, "version"},
	{"system_serial_number", SMBIOS_SYSTEM, "serial"},
	{"system_sku", SMBIOS_SYSTEM, "sku"},
	{"system_family", SMBIOS_SYSTEM, "family"},
	{"baseboard_manufacturer", SMBIOS_BASEBOARD, "manufacturer"},
	{"baseboard_product_name", SMBIOS_BASEBOARD, "product"},
	{"baseboard_version", SMBIOS_BASEBOARD, "version"},
	{"baseboard_serial_number", SMBIOS_BASEBOARD, "serial"},
	{"baseboard_asset_tag", SMBIOS_BASEBOARD, "asset"},
	{"baseboard_location_in_chassis", SMBIOS_BASEBOARD, "location"},
	{"enclosure_manufacturer", SMBIOS_ENCLOSURE, "manufacturer"},
	{"enclosure_version", SMBIOS_ENCLOSURE, "version"},
	{"enclosure_serial_number", SMBIOS_ENCLOSURE, "serial"},
	{"enclosure_asset_tag", SMBIOS_ENCLOSURE, "asset"},
	{"enclosure_sku", SMBIOS_ENCLOSURE, "sku"},
	{"oem", SMBIOS_OEM, "value"},
	{NULL},
};

const struct smbios_field *smbios_field_of(const char *item)
{
	for (const struct smbios_field *f = smbios_fields; f->key; f++)
		if (strncmp(item, f->key, strlen(f->key)) == 0 && item[strlen(f->key)] == '=')
			return f;
	return NULL;
}
