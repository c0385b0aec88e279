scdoc = find_program('scdoc')
foreach page : get_option('client_only') ? ['clusterctl.8'] : ['clusterctl.8', 'clusterd.8', 'fence_gantry.8',
    'fence_pool.8', 'gantry-agent.8', 'gantry-httpd.8', 'gantry-xenstored.8',
    'gantry-guest.8', 'gantry-cluster.5', 'gantry-xl.cfg.5']
  custom_target(page, input : page + '.scd', output : page, command : scdoc, feed : true, capture : true,
    build_by_default : true, install : true, install_dir : get_option('mandir') / 'man' + page.split('.')[-1])
endforeach
