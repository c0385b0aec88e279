compat_tools = [
  executable('dump_tables', 'dump_tables.c', include_directories : root_inc, build_by_default : false,
    dependencies : [dep_httpd_words, dep_clusterctl, dep_cluster_file, dep_clusterd_core]),
  # Of the agent it needs only the reader of records.
  executable('sample_tool', 'sample_tool.c', 'samples_cluster.c', 'samples_host.c', 'samples_storage.c',
    '../../agent/daemon/domain/domain_record.c', include_directories : root_inc, build_by_default : false,
    c_args : '-ffunction-sections', link_args : '-Wl,--gc-sections,--wrap=atomic_file_read',
    dependencies : [dep_clusterd_daemon, dep_pbjson, dep_spec, dep_migrate, dep_disk_reader, dep_replica_io,
      dep_firmware]),
]
alias_target('compat-tools', compat_tools)
test('compat', find_program('/usr/bin/python3'), suite : 'compat', depends : compat_tools, timeout : 120,
  args : ['-B', '-m', 'pytest', '-q', '--tb=short', '-p', 'no:cacheprovider', meson.current_source_dir()],
  env : {'GANTRY_BUILD' : meson.project_build_root()})
