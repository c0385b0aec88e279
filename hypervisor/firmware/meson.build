# gantry-firmware comes before the QEMU of a domain with Secure Boot or a TPM. The library has the formats, and is pure.
certificates = custom_target('certificates', output : 'certificates.c',
  input : ['certificates/kek-2k-ca-2023.pem', 'certificates/windows-uefi-ca-2023.pem', 'certificates/uefi-ca-2023.pem',
    'certificates/option-rom-uefi-ca-2023.pem'],
  command : [find_program('certificates.py'), '@OUTPUT@', '@INPUT@'])
lib_firmware = static_library('firmware', ['swtpm_file.c', 'tpm_slots.c', 'uefi_keys.c'], certificates,
  include_directories : root_inc, dependencies : [dep_messages, dep_openssl])
dep_firmware = declare_dependency(link_with : lib_firmware, dependencies : [dep_messages, dep_openssl])
if get_option('client_only')
  subdir_done()
endif
programs += executable('gantry-firmware', ['main_firmware.c', 'firmware_file.c', 'tpm_relay.c'],
  include_directories : root_inc,
  dependencies : [dep_firmware, dep_daemon, dep_jansson, dep_sandbox], install : true,
  install_dir : get_option('sbindir'))
