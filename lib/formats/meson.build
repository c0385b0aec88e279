# libvirt's XML <-> DomainSpec, OVF's, and Proxmox's files: pure.
lib_libvirt_xml = static_library('libvirt_xml', ['foreign_text.c', 'libvirt_devices.c',
  'libvirt_metadata.c', 'libvirt_write.c', 'libvirt_xml.c', 'ovf.c', 'ovf_write.c', 'qm_config.c', 'xmlfile_reader.c',
  'vsphere_response.c', 'vsphere_machine.c', 'xva.c'],
  include_directories : root_inc, dependencies : [dep_spec, dep_pbjson, dep_libxml, dep_jansson])
dep_libvirt_xml = declare_dependency(link_with : lib_libvirt_xml, dependencies : [dep_spec, dep_pbjson, dep_libxml,
  dep_jansson])
