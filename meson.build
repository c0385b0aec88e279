project('gantry', 'c',
  version : '1.0.0',
  license : 'Apache-2.0',
  meson_version : '>=1.0.0',
  # gnu2x is C23. Meson knows the name gnu23 only from version 1.4.
  default_options : ['c_std=gnu2x', 'warning_level=2', 'buildtype=debugoptimized', 'b_ndebug=false'])

cc = meson.get_compiler('c')
# Clang is for libFuzzer (tests/fuzz/meson.build).
if not cc.version().version_compare(cc.get_id() == 'gcc' ? '>=16' : '>=22')
  error('Gantry needs GCC 16, and this is @0@ @1@: see CONTRIBUTING.md'.format(cc.get_id(), cc.version()))
endif
add_project_arguments('--embed-dir=' + meson.project_source_root(), '--embed-dir=' + meson.project_build_root(),
  language : 'c')
# Without this, {0} clears only the first member of a union, and no padding, which sockets, keys and hashes can include.
add_project_arguments(cc.get_supported_arguments('-fzero-init-padding-bits=all'), language : 'c')
add_project_arguments('-D_GNU_SOURCE', '-DGANTRY_VERSION="' + meson.project_version() + '"',
  '-Wno-unused-parameter', '-Wno-missing-field-initializers', '-Wstrict-prototypes',
  '-Wvla', '-fno-common', '-Werror=implicit-function-declaration', language : 'c')
# Builds that look for bugs look at the cluster's state after each command (clusterd/core/model/model_check_state.c).
if get_option('b_sanitize') != 'none' or get_option('buildtype') == 'debug'
  add_project_arguments('-DGANTRY_CHECK_STATE', language : 'c')
endif
if not get_option('tests')
  add_project_arguments('-DGANTRY_NO_FAULT_POINTS', language : 'c') # lib/base/fault.h
endif
root_inc = include_directories('.')

dep_uv = dependency('libuv')
dep_qb = dependency('libqb')
dep_pbc = dependency('libprotobuf-c')
dep_jansson = dependency('jansson')
dep_libxml = dependency('libxml-2.0')
dep_archive = dependency('libarchive')
dep_curl = dependency('libcurl', version : '>=7.85')
dep_sqlite = dependency('sqlite3')
dep_openssl = dependency('openssl', version : '>=3.0')
dep_xxhash = dependency('libxxhash')
dep_zstd = dependency('libzstd')
dep_smartcols = dependency('smartcols')
dep_nbd = dependency('libnbd', required : not get_option('client_only'))
dep_cyaml = dependency('libcyaml')
dep_systemd = dependency('libsystemd')
dep_threads = dependency('threads')
dep_m = cc.find_library('m')
dep_crypt = cc.find_library('crypt')

# What tools/build builds, by target. Meson's own "all" includes every test before version 1.7.
programs = []
unit_programs = []
lab_tools = []
bench_tools = []

# Order follows "may include" of the design: nothing below uses anything further down.
subdir('proto')
subdir('lib/base')
subdir('lib/sandbox')
subdir('lib/boot')
subdir('lib/pb')
subdir('lib/rpc')
subdir('lib/cluster')
subdir('lib/view')
subdir('lib/spec')
subdir('lib/formats')
subdir('hypervisor/qemu')
subdir('hypervisor/firmware')
subdir('clusterd/core')
subdir('clusterd/cluster_file')
subdir('clusterd/store')
subdir('clusterctl')
subdir('docs/man')
if get_option('client_only')
  subdir_done()
endif

# Only hosts need the rest.
dep_isal = dependency('libisal')
dep_ipsec = cc.find_library('IPSec_MB', has_headers : 'intel-ipsec-mb.h', required : get_option('ipsec_mb'))
dep_nl = dependency('libnl-3.0')
dep_nlroute = dependency('libnl-route-3.0')
dep_nftables = dependency('libnftables')
dep_bpf = dependency('libbpf', version : '>=1.0')
dep_nfs = dependency('libnfs')
meson.get_compiler('c').has_header('rbd/librbd.h', required : true) # the library is loaded when it is needed
dep_nbdkit = dependency('nbdkit')
dep_cmocka = dependency('cmocka')
dep_corosync = [dependency('libcpg'), dependency('libquorum'), dependency('libvotequorum'), dependency('libcmap'),
  dependency('libcfg')]
dep_pam = cc.find_library('pam')

subdir('hypervisor/xenstore')
subdir('hypervisor/network')
subdir('hypervisor/devices')
subdir('hypervisor/bareguest')
subdir('storage')
subdir('storage/backup')
subdir('storage/backup/program')
subdir('storage/replica')
subdir('storage/export')
subdir('fencing')
subdir('migrate')
subdir('agent/core')
subdir('agent/apparmor')
subdir('agent/daemon')
subdir('clusterd/notify')
subdir('clusterd/daemon')
subdir('api/httpd')
install_data('api/monitoring/gantry-alerts.yml', 'api/monitoring/gantry-dashboard.json',
  install_dir : get_option('datadir') / 'gantry')
install_data('api/httpd/acme-hook', install_dir : get_option('datadir') / 'gantry', install_mode : 'rwxr-xr-x')
if get_option('tests')
  dep_next_release = declare_dependency(sources : files('tests/lab/support/next_release.c'),
    link_args : ['-Wl,--wrap=feature_level_newest_supported', '-Wl,--wrap=command_feature_level'])
  subdir('tests/sim')
  subdir('tests/unit')
  subdir('tests/lab')
  subdir('tests/compat')
  subdir('tests/fuzz')
  subdir('tests/bench')
  alias_target('programs', programs, clusterctl, gantry_replica, gantry_xenstored, gantry_guest)
  alias_target('unit-tests', unit_programs, gantry_replica, gantry_sim, group_trace)
  alias_target('lab-tools', lab_tools)
  alias_target('bench-tools', bench_tools, lab_tools, gantry_sim)
  alias_target('simulator', gantry_sim, gantry_sim_mutant)
endif
