protoc_c = find_program('protoc-c')
proto_generated = []
proto_schemas = []
foreach name : ['access', 'agent', 'audit', 'backup', 'bug_report', 'clog', 'command', 'common', 'ctl', 'domain',
    'domain_state', 'host', 'image', 'import', 'migration', 'model', 'network', 'new_domain', 'notify', 'pki', 'policy',
    'replica', 'repository', 'storage', 'task', 'usage', 'worker']
  proto_schemas += files(name + '.proto')
  # Generated names keep the directory: #include "proto/model.pb-c.h".
  proto_generated += custom_target(name + '-pb',
    input : name + '.proto',
    output : [name + '.pb-c.c', name + '.pb-c.h'],
    command : [protoc_c, '-I' + meson.project_source_root(), '--c_out=' + meson.project_build_root(),
      meson.current_source_dir() / name + '.proto'])
endforeach
proto_headers = []
proto_sources = []
foreach t : proto_generated
  proto_sources += t[0]
  proto_headers += t[1]
endforeach
