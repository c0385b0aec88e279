# ---- the rules of a DomainSpec, also for the cluster's model: pure.
lib_spec_rules = static_library('spec_rules', ['backup_restore.c', 'cloud_init.c', 'fields.c', 'host_component.c',
  'spec.c', 'disk_hardware.c',
  'cpu_topology.c', 'disk_limits.c', 'guest_os.c', 'hyperv.c', 'shares.c',
  'hotplug_script.c', 'spec_kernel.c', 'spec_text.c', 'vdev.c', 'boot_disk.c', 'xen_tree.c'],
  include_directories : root_inc, dependencies : dep_cluster)
dep_spec_rules = declare_dependency(link_with : lib_spec_rules, dependencies : dep_cluster)

# ---- spec: xl.cfg -> DomainSpec: pure.
lib_spec = static_library('spec', ['xlcfg.c', 'xlcfg_disk.c', 'xlcfg_display.c',
  'xlcfg_cloud_init.c', 'xlcfg_devices.c', 'xlcfg_domain.c', 'xlcfg_share.c',
  'xlcfg_file.c', 'xlcfg_keys.c', 'xlcfg_lex.c', 'xlcfg_reader.c', 'xlcfg_vif.c', 'xlcfg_warnings.c',
  'xlcfg_write.c', 'xm_settings.c'],
  include_directories : root_inc, dependencies : dep_spec_rules)
dep_spec = declare_dependency(link_with : lib_spec, dependencies : dep_spec_rules)

# ---- what a domain's file leaves open, and YAML with places: pure.
lib_finish = static_library('finish', ['domain_finish.c', 'yaml_tree.c'], include_directories : root_inc,
  dependencies : [dep_spec, dep_yaml])
dep_finish = declare_dependency(link_with : lib_finish, dependencies : [dep_spec, dep_yaml])
