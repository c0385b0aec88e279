lib_fencing = static_library('fencing', ['agent_text.c', 'fence_agent.c', 'fence_verdict.c'],
  include_directories : root_inc, dependencies : [dep_cluster, dep_daemon])
install_data('fence_gantry', 'fence_pool', install_dir : get_option('sbindir'), install_mode : 'rwxr-xr-x')
dep_fencing = declare_dependency(link_with : lib_fencing, dependencies : [dep_cluster, dep_daemon])
