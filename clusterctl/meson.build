# All but main, so that tests can link it.
# VNC, for viewers whose domain moves: its words, and a viewer's connection.
lib_rfb_words = static_library('rfb_words', 'vnc/rfb_message.c', include_directories : root_inc,
  dependencies : dep_base)
lib_rfb = static_library('rfb', ['vnc/rfb_password.c', 'vnc/rfb_relay.c'], include_directories : root_inc,
  dependencies : [dep_base, dep_openssl])
dep_rfb = declare_dependency(link_with : [lib_rfb, lib_rfb_words], dependencies : [dep_base, dep_openssl])
xm_program = custom_target('xm_program', input : 'import/xm_program.py', output : 'xm_program.c',
  command : [find_program('../tools/embed-text'), '@INPUT@', '@OUTPUT@'])
clusterctl_deps = [dep_cluster_view, dep_finish, dep_password, dep_openssl, dep_rfb, dep_spec, dep_xxhash,
  dep_libvirt_xml, dep_qemu_args, dep_rpc, dep_pbjson, dep_daemon, dep_smartcols, dep_yaml, dep_jansson, dep_store_db,
  dep_curl.partial_dependency(compile_args : true)] # esxi/esxi_libs.h loads it
lib_clusterctl = static_library('clusterctl', [xm_program,
  'cmd_common.c', 'command_help.c', 'command_parse.c', 'command_table.c', 'completion.c', 'ctl_client.c',
  'model_watch.c', 'name_hint.c', 'name_range.c', 'output.c', 'progress_line.c', 'task_wait.c', 'task_watch.c',
  'text_wrap.c', 'xl_words.c', 'yaml_emit.c',
  'cluster_file/cluster_export.c', 'cluster_file/cluster_file.c', 'cluster_file/cluster_file_members.c',
  'cluster_file/cluster_file_backups.c', 'cluster_file/cluster_file_devices.c',
  'cluster_file/cluster_plan.c', 'cluster_file/cluster_state.c', 'cluster_file/network_compare.c',
  'cluster_file/pool_compare.c', 'cluster_file/settings_write.c',
  'commands/cmd_access.c', 'commands/cmd_apply.c', 'commands/backup_find.c', 'commands/cmd_backup.c',
  'commands/cmd_audit.c', 'commands/cmd_backup_plan.c',
  'commands/cmd_change.c', 'commands/cmd_login.c',
  'commands/cmd_check_host.c', 'commands/cmd_clone.c', 'commands/cmd_cloud_init.c', 'commands/cmd_cluster.c',
  'commands/cmd_console.c', 'commands/cmd_create.c', 'commands/cmd_domain.c', 'commands/cmd_domain_backup.c',
  'commands/cmd_device.c', 'commands/cmd_edit.c',
  'commands/cmd_events.c', 'commands/cmd_export_ova.c', 'commands/cmd_fence.c', 'commands/cmd_fence_run.c',
  'commands/cmd_files.c', 'commands/cmd_forget.c', 'commands/cmd_guest_command.c', 'commands/cmd_ha.c',
  'commands/cmd_ha_status.c', 'commands/cmd_host.c', 'commands/cmd_host_drain.c', 'commands/cmd_host_empty.c',
  'commands/cmd_host_mode.c', 'commands/cmd_image.c', 'commands/cmd_import.c', 'commands/cmd_list.c',
  'commands/cmd_make_bridge.c', 'commands/cmd_metrics.c', 'commands/cmd_migrate.c', 'commands/cmd_migrate_all.c',
  'commands/cmd_migrate_check.c', 'commands/cmd_misc.c', 'commands/cmd_model.c', 'commands/cmd_net_check.c',
  'commands/cmd_notify.c', 'cluster_file/cluster_file_notify.c',
  'commands/cmd_network.c', 'commands/cmd_plan.c', 'commands/cmd_pool_check.c',
  'cluster_file/cluster_file_copy.c', 'commands/cmd_copy.c', 'commands/cmd_promise.c', 'commands/cmd_recover.c',
  'commands/cmd_backup_files.c', 'commands/cmd_repository.c', 'commands/cmd_restore_backup.c',
  'commands/cmd_roll.c', 'commands/cmd_rule.c', 'commands/cmd_save.c', 'commands/cmd_screen.c',
  'commands/cmd_settings.c', 'commands/cmd_snapshot.c', 'commands/cmd_stop.c', 'commands/cmd_storage.c',
  'commands/cmd_task.c', 'commands/cmd_template.c', 'commands/cmd_top.c', 'commands/cmd_usage.c',
  'commands/cmd_vcpu.c',
  'commands/cmd_verify.c', 'commands/cmd_vnc.c', 'commands/cmd_vol_move.c', 'commands/cmd_volume.c',
  'commands/cmd_volume_file.c', 'commands/cmd_whatif.c', 'commands/cmd_xl.c', 'commands/commands_access.c',
  'commands/commands_backup.c',
  'commands/commands_cluster.c', 'commands/commands_domain.c', 'commands/commands_storage.c', 'commands/empty_plan.c',
  'commands/event_filter.c', 'commands/ha_policy.c', 'commands/image_view.c', 'commands/migrate_options.c',
  'esxi/esxi_check.c', 'esxi/esxi_convert.c', 'esxi/esxi_copy.c', 'esxi/esxi_import.c', 'esxi/esxi_job.c',
  'esxi/esxi_libs.c', 'esxi/esxi_sandbox.c', 'esxi/esxi_session.c', 'esxi/vmdk_layer.c',
  'hosts/backup_file.c', 'hosts/host_address.c', 'hosts/host_check.c', 'hosts/host_facts.c', 'hosts/host_identity.c',
  'hosts/host_peer.c', 'hosts/host_rejoin.c', 'hosts/host_services.c', 'hosts/host_setup.c',
  'hosts/interfaces_file.c',
  'import/cloud_init_options.c', 'import/domain_file.c', 'import/file_target.c', 'import/import_machine.c',
  'import/import_view.c', 'import/ova_package.c', 'import/xm_run.c', 'import/xva_disks.c'],
  include_directories : root_inc, dependencies : clusterctl_deps)
dep_clusterctl = declare_dependency(link_with : lib_clusterctl, dependencies : clusterctl_deps)
clusterctl = executable('clusterctl', 'main_clusterctl.c', include_directories : root_inc,
  dependencies : dep_clusterctl, install : true)
custom_target('clusterctl-completion', output : 'clusterctl.bash', command : [clusterctl, 'completion', 'bash'],
  capture : true,
  install : true, install_dir : get_option('datadir') / 'bash-completion' / 'completions', install_tag : 'runtime')
