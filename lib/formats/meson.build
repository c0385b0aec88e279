# The machines of other platforms <-> DomainSpec: pure.
lib_libvirt_xml = static_library('libvirt_xml', ['foreign_extras.c', 'foreign_hardware.c', 'foreign_host.c',
  'foreign_reader.c', 'foreign_settings.c', 'foreign_text.c', 'libvirt_devices.c', 'libvirt_metadata.c',
  'libvirt_write.c', 'libvirt_xml.c', 'ovf.c', 'ovf_virtualbox.c', 'ovf_write.c', 'qm_config.c', 'vmware.c', 'vmx.c',
  'vsphere_response.c', 'vsphere_machine.c', 'xmlfile_reader.c', 'xva.c'],
  include_directories : root_inc, dependencies : [dep_spec, dep_pbjson, dep_libxml, dep_jansson, dep_openssl])
dep_libvirt_xml = declare_dependency(link_with : lib_libvirt_xml, dependencies : [dep_spec, dep_pbjson, dep_libxml,
  dep_jansson, dep_openssl])
