# The agent does what agent/core decides. Each directory uses those above it: domain, then guest and migration, then
# host.
agent_sources = [
  'domain/client.c', 'domain/domain.c', 'domain/domain_event.c', 'domain/domain_firmware.c',
  'domain/domain_launch.c', 'domain/domain_leases.c', 'domain/domain_ports.c', 'domain/domain_record.c',
  'domain/domain_run.c', 'domain/domain_profile.c', 'domain/domain_nfs.c',
  'domain/domain_cdrom.c', 'domain/domain_resources.c', 'domain/domain_seed.c', 'domain/exit_record.c',
  'domain/domain_firewall.c', 'domain/domain_shares.c', 'domain/domain_tuning.c',
  'domain/domain_logs.c', 'domain/domain_xenstore.c', 'domain/xenstore_scan.c',
  'domain/domain_devices.c', 'domain/domain_hotplug.c', 'domain/hotplug_devs.c',
  'domain/conditions.c', 'domain/network/host_beacons.c', 'domain/host_probe.c',
  'domain/domain_call.c', 'domain/job_slot.c', 'domain/volume_backup.c',
  'domain/offline/disk_server.c', 'domain/offline/domain_bootloader.c',
  'guest/arrival_check.c', 'guest/console.c', 'guest/core_dump.c', 'guest/domain_change.c',
  'guest/domain_image.c', 'guest/domain_io.c', 'guest/guest_exit.c', 'guest/guest_run_state.c',
  'guest/domain_balloon.c', 'guest/domain_ready.c',
  'guest/domain_backup.c', 'guest/domain_mirror.c',
  'guest/domain_growth.c', 'guest/domain_live_restore.c', 'guest/domain_replication.c',
  'guest/domain_restore.c', 'guest/domain_save.c', 'guest/domain_snapshot.c', 'guest/guest_agent.c',
  'guest/host_shutdown.c',
  'guest/guest_start.c', 'guest/guest_disks.c', 'guest/guest_thaw.c', 'guest/guest_command.c', 'guest/image_io.c',
  'guest/xenstore_shutdown.c', 'guest/vnc_relay.c',
  'migration/dirty_rate.c', 'migration/migration_facts.c', 'migration/migration_host.c', 'migration/live_update.c',
  'migration/migration_precheck.c',
  'host/agent_clients.c', 'host/agent_goals.c', 'host/agent_reconcile.c', 'host/agent_state.c', 'host/boot_id.c',
  'host/fence_keys.c', 'host/domain_actions.c', 'host/domain_adopt.c', 'host/domain_qemu.c', 'host/goals_record.c',
  'host/replica_receivers.c', 'host/host_bridge.c', 'host/host_certificates.c',
  'host/host_isolation.c', 'host/host_links.c', 'host/host_networks.c', 'host/private_files.c',
  'host/fence/host_heartbeats.c', 'host/fence/host_watchdog.c', 'host/fence/watchdog_device.c',
  'host/host_info.c', 'host/image_task.c', 'host/maintenance.c', 'host/maintenance_run.c',
  'host/network_task.c', 'host/overlay_peers.c', 'host/pool_task.c', 'host/reporter.c', 'host/usage_meter.c',
  'host/volume_replicas.c', 'host/volume_task.c', 'host/volume_export.c',
]
agent_deps = [dep_agent_core, dep_migrate, dep_hypervisor, dep_storage, dep_network, dep_rpc, dep_backup_program,
  dep_apparmor, dep_boot, dep_report_program,
  dep_devices, dep_firewall, dep_replica_control, dep_xenstore_client, dep_daemon, dep_systemd, dep_uv, dep_jansson]
gantry_agent = executable('gantry-agent', ['host/main_agent.c'] + agent_sources, include_directories : root_inc,
  dependencies : agent_deps, install : true, install_dir : get_option('sbindir'))
programs += gantry_agent
