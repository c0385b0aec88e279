field_marks = custom_target('field_marks', output : 'field_marks.c',
  input : proto_schemas,
  command : [find_program('field_marks.py'), '@OUTPUT@', '@INPUT@'])

# Messages and their frames: pure. pbjson needs jansson, so it is a library of its own.
lib_messages = static_library('messages',
  ['pb.c', '../rpc/frame.c', 'secrets.c', 'level_marks.c', 'goals_parts.c'],
  field_marks, proto_sources, proto_headers,
  include_directories : root_inc, dependencies : [dep_base, dep_pbc])
dep_messages = declare_dependency(link_with : lib_messages, sources : proto_headers,
  include_directories : root_inc, dependencies : [dep_base, dep_pbc])

lib_pbjson = static_library('pbjson', ['pbjson.c'],
  include_directories : root_inc, dependencies : [dep_messages, dep_jansson])
dep_pbjson = declare_dependency(link_with : lib_pbjson, dependencies : [dep_messages, dep_jansson])
