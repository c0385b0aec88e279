# Everything but main(): the unit tests link it too.
clusterd_daemon_sources = ['agent_link.c', 'goals_sender.c', 'api.c', 'api_access.c', 'api_backup.c', 'api_ca_key.c',
  'api_audit.c', 'audit_db.c', 'audit_db_read.c', 'audit_entry.c', 'audit_log.c', 'audit_peers.c', 'audit_syslog.c',
  'api_console.c', 'api_image.c', 'api_fence.c', 'api_users.c',
  'api_host_check.c', 'api_join.c', 'api_login.c', 'api_strangers.c', 'login_limit.c',
  'api_factors.c', 'api_oidc.c', 'oidc_client.c', 'oidc_token.c', 'totp.c', 'upload_check.c', 'webauthn.c',
  'api_migrate_check.c', 'api_propose.c', 'api_read.c', 'api_recover.c',
  'api_clone.c', 'api_watch.c', 'api_whatif.c',
  'api_transfer.c', 'spool.c', 'api_usage.c', 'usage_store.c', 'usage_sync.c',
  'api_question.c', 'api_guest_command.c', 'api_pool.c', 'api_network.c', 'api_repository.c',
  'api_tpm_keys.c', 'backup_keeper.c',
  'copy_keeper.c', 'keeper.c',
  'api_forward.c', 'api_held.c', 'soft_pace.c',
  'api_notify.c', 'notify_keeper.c',
  'api_firewall.c',
  'api_peers.c', 'peer_call.c', 'peer_keeper.c',
  'cluster_node.c', 'corosync_config.c', 'cpg_bundle.c', 'cpg_exits.c', 'cpg_link.c', 'cpg_view.c', 'daemon_parts.c',
  'fence_runner.c', 'join_tokens.c', 'member_links.c', 'metrics_only.c', 'model_page.c', 'pam_check.c',
  'place_asks.c', 'proof_keeper.c', 'quorum_link.c', 'soft_state.c', 'store.c',
  'api_workers.c', 'log_file.c', 'role_keeper.c', 'worker_file.c']
clusterd_daemon_deps = [dep_store_db, dep_backup_program, dep_fencing, dep_daemon, dep_rpc, dep_sqlite, dep_isal,
  dep_corosync, dep_notify_program, dep_usage_db,
  dep_password, dep_pam,
  dep_curl, dependency('cjose'), dependency('liboath'), dependency('libqrencode'),
  dependency('libcorosync_common')]

lib_clusterd_daemon = static_library('clusterd_daemon', clusterd_daemon_sources, include_directories : root_inc,
  dependencies : clusterd_daemon_deps)
dep_clusterd_daemon = declare_dependency(link_with : lib_clusterd_daemon, dependencies : clusterd_daemon_deps)
programs += executable('clusterd', 'main_clusterd.c', include_directories : root_inc,
  dependencies : [dep_clusterd_daemon, dep_systemd], install : true, install_dir : get_option('sbindir'))

install_data('../../systemd/clusterd.service', '../../systemd/gantry-agent.service',
  '../../systemd/gantry-domains.service',
  '../../systemd/gantry-httpd.service',
  install_dir : get_option('prefix') / 'lib/systemd/system')
install_data('../../systemd/corosync-drop-in.conf', rename : 'gantry.conf',
  install_dir : get_option('prefix') / 'lib/systemd/system/corosync.service.d')
install_data('../../systemd/60-gantry.conf', install_dir : get_option('prefix') / 'lib/sysctl.d')
foreach kind : ['sysusers', 'tmpfiles']
  install_data('../../systemd' / kind + '.conf', rename : 'gantry.conf',
    install_dir : get_option('prefix') / 'lib' / kind + '.d')
endforeach
