protoc_c = find_program('protoc-c')
proto_generated = []
foreach name : ['domain', 'image', 'model', 'audit', 'backup', 'clog', 'worker', 'usage', 'agent', 'ctl', 'migration',
    'replica']
  # Generated names keep the folder: #include "proto/model.pb-c.h".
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

secret_fields = custom_target('secret_fields', output : 'secret_fields.c',
  input : ['domain.proto', 'image.proto', 'model.proto', 'backup.proto', 'agent.proto', 'ctl.proto', 'migration.proto'],
  command : [find_program('secret_fields.py'), '@OUTPUT@', '@INPUT@'])

# words: messages and frames: pure. pbjson: needs jansson, so it is apart. rpc: sockets and TLS on libuv.
lib_words = static_library('words',
  ['pb.c', 'pb_pack.c', 'frame.c', 'secrets.c', 'goals_parts.c'],
  secret_fields, proto_sources, proto_headers,
  include_directories : root_inc, dependencies : [dep_base, dep_pbc])
dep_words = declare_dependency(link_with : lib_words, sources : proto_headers,
  include_directories : root_inc, dependencies : [dep_base, dep_pbc])

lib_pbjson = static_library('pbjson', ['pbjson.c'],
  include_directories : root_inc, dependencies : [dep_words, dep_jansson])
dep_pbjson = declare_dependency(link_with : lib_pbjson, dependencies : [dep_words, dep_jansson])

lib_rpc = static_library('rpc', ['rpc.c', 'rpc_write.c', 'rpc_connect.c', 'rpc_listen.c', 'rpc_tls.c', 'tls.c',
  'pki.c', 'credential.c', 'ctl_send.c'],
  include_directories : root_inc, dependencies : [dep_words, dep_uv, dep_openssl])
dep_rpc = declare_dependency(link_with : lib_rpc, dependencies : [dep_words, dep_pbjson, dep_uv, dep_openssl])

lib_password = static_library('password', ['password.c'],
  include_directories : root_inc, dependencies : [dep_words, dep_crypt])
dep_password = declare_dependency(link_with : lib_password, dependencies : [dep_words, dep_crypt])

# Runs a program, so it needs more than messages do.
lib_backup_program = static_library('backup_program', ['backup_program.c'],
  include_directories : root_inc, dependencies : [dep_words, dep_daemon])
dep_backup_program = declare_dependency(link_with : lib_backup_program, dependencies : [dep_words, dep_daemon])
lib_notify_program = static_library('notify_program', ['notify_program.c'],
  include_directories : root_inc, dependencies : [dep_words, dep_daemon])
dep_notify_program = declare_dependency(link_with : lib_notify_program, dependencies : [dep_words, dep_daemon])
