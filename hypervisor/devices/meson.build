# ---- devices: the host's PCI, USB and mediated devices, by sysfs.
lib_devices = static_library('devices', ['device_assign.c', 'device_scan.c', 'device_sysfs.c', 'device_use.c'],
  include_directories : root_inc, dependencies : [dep_cluster, dep_daemon])
dep_devices = declare_dependency(link_with : lib_devices, dependencies : [dep_cluster, dep_daemon])
