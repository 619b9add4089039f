# The Kubernetes layer, lowest folder first. A folder includes only from base and from its DEPS.

pintle_library(kube_schema    DIR api/kube/schema    DEPS pintle_base)
# The schema tables become C when the build is configured, so ids.h exists before any compiler or
# linter looks for it. A change of a table configures the build again.
set(schema_in ${PROJECT_SOURCE_DIR}/api/kube/schema)
set(schema_out ${PROJECT_BINARY_DIR}/kube/api/kube/schema)
file(GLOB_RECURSE schema_tables CONFIGURE_DEPENDS ${schema_in}/*.txt ${schema_in}/*.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${schema_tables})
execute_process(COMMAND ${PINTLE_PYTHON} ${schema_in}/generate.py ${schema_out}
                COMMAND_ERROR_IS_FATAL ANY)
target_sources(pintle_kube_schema PRIVATE ${schema_out}/tables.c ${schema_out}/gate_table.c)
target_include_directories(pintle_kube_schema PUBLIC ${PROJECT_BINARY_DIR}/kube)

pintle_library(kube_object    DIR api/kube/object
  DEPS pintle_base pintle_yaml pintle_kube_schema PkgConfig::YAML PkgConfig::PCRE2 m)
option(PINTLE_CHECK_PATHS "end the process at a read of a field that the object's type lacks" OFF)
if(PINTLE_CHECK_PATHS)
  add_compile_definitions(PINTLE_CHECK_PATHS) # everywhere, because it adds a member to struct val
endif()

pintle_library(kube_cel       DIR api/kube/cel       SUBDIRS lib DEPS pintle_kube_schema pintle_kube_object)

pintle_library(kube_rules     DIR api/kube/rules     SUBDIRS core groups
  DEPS pintle_tls pintle_kube_schema pintle_kube_object pintle_kube_cel PkgConfig::CRYPTO)

pintle_library(kube_patch     DIR api/kube/patch     DEPS pintle_kube_schema pintle_kube_object)

pintle_library(kube_fields    DIR api/kube/fields    DEPS pintle_kube_schema pintle_kube_object pintle_kube_patch)

pintle_library(kube_table     DIR api/kube/table     DEPS pintle_kube_object)

pintle_library(kube_rpc       DIR api/kube/rpc
  DEPS pintle_srv pintle_task pintle_fetch pintle_client pintle_channel pintle_grpc pintle_kube_object)

pintle_library(kube_storage   DIR api/kube/storage
  DEPS pintle_task pintle_store pintle_kube_schema pintle_kube_object pintle_kube_rules pintle_kube_rpc
       pintle_kube_table pintle_http pintle_tls PkgConfig::CRYPTO PkgConfig::SODIUM)

pintle_library(kube_identity  DIR api/kube/identity  DEPS pintle_tls pintle_http pintle_kube_object PkgConfig::CRYPTO)

pintle_library(kube_request   DIR api/kube/request
  DEPS pintle_http pintle_task pintle_kube_schema pintle_kube_object pintle_kube_rules pintle_kube_table
       pintle_kube_storage pintle_kube_identity ${WSLAY_LIBRARY} PkgConfig::ISAL)

pintle_library(kube_jws       DIR api/kube/jws       DEPS pintle_tls pintle_kube_object PkgConfig::CRYPTO)

pintle_library(kube_inspect   DIR api/kube/inspect   DEPS pintle_http pintle_kube_object pintle_kube_request)

pintle_library(kube_kubeconfig DIR api/kube/kubeconfig
  DEPS pintle_task pintle_http pintle_fetch pintle_kube_object)

pintle_library(kube_webhook   DIR api/kube/webhook
  DEPS pintle_task pintle_http pintle_fetch pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_identity pintle_kube_request
       pintle_kube_kubeconfig)

pintle_library(kube_oidc      DIR api/kube/oidc
  DEPS pintle_fetch pintle_kube_object pintle_kube_cel pintle_kube_identity pintle_kube_request pintle_kube_jws
       pintle_kube_webhook)

pintle_library(kube_auth      DIR api/kube/auth
  DEPS pintle_task pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_identity pintle_kube_request
       pintle_kube_cel pintle_kube_jws pintle_kube_oidc pintle_kube_webhook pintle_kube_rpc pintle_grpc
       PkgConfig::CRYPTO)

pintle_library(kube_admit     DIR api/kube/admit
  DEPS pintle_task pintle_kube_schema pintle_kube_object pintle_kube_cel pintle_kube_rules pintle_kube_patch
       pintle_kube_fields pintle_kube_storage pintle_kube_identity pintle_kube_request pintle_kube_auth pintle_kube_webhook)

pintle_library(kube_read      DIR api/kube/read
  DEPS pintle_http pintle_kube_schema pintle_kube_object pintle_kube_table pintle_kube_storage
       pintle_kube_request pintle_task PkgConfig::ZLIB)

pintle_library(kube_write     DIR api/kube/write
  DEPS pintle_tls pintle_kube_schema pintle_kube_object pintle_kube_rules pintle_kube_patch pintle_kube_fields
       pintle_kube_storage pintle_kube_identity pintle_kube_request pintle_kube_auth pintle_kube_admit pintle_kube_read PkgConfig::SODIUM)

pintle_library(kube_connect   DIR api/kube/connect
  DEPS pintle_http pintle_fetch pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_request
       pintle_kube_auth pintle_kube_webhook pintle_kube_admit PkgConfig::ZLIB)

pintle_library(kube_discovery DIR api/kube/discovery
  DEPS pintle_http pintle_task pintle_kube_schema pintle_kube_object pintle_kube_request PkgConfig::CRYPTO
       PkgConfig::ZLIB)

pintle_library(kube_custom    DIR api/kube/custom
  DEPS pintle_task pintle_tls pintle_kube_object pintle_kube_cel pintle_kube_rules pintle_kube_storage pintle_kube_request
       pintle_kube_identity pintle_kube_webhook pintle_kube_read pintle_kube_write)

pintle_library(kube_housekeeping    DIR api/kube/housekeeping
  DEPS pintle_tls pintle_task pintle_store pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_request
       pintle_kube_auth pintle_kube_write)
# Each objects/NAME.yaml becomes the array NAME_yaml, also when the build is configured.
file(GLOB bootstrap_files CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/api/kube/housekeeping/objects/*.yaml)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${bootstrap_files})
foreach(path ${bootstrap_files})
  get_filename_component(name ${path} NAME_WE)
  file(READ ${path} text)
  string(REGEX REPLACE "[\\\"?]" "\\\\\\0" text "${text}")
  string(REPLACE "\n" "\\n\"\n\"" text "${text}")
  string(APPEND bootstrap_arrays "static const char ${name}_yaml[] =\n\"${text}\";\n")
endforeach()
file(CONFIGURE OUTPUT kube/api/kube/housekeeping/objects.inc CONTENT "@bootstrap_arrays@" @ONLY)

pintle_library(kube_aggregate DIR api/kube/aggregate
  DEPS pintle_task pintle_http pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_request
       pintle_kube_webhook pintle_kube_write pintle_kube_connect pintle_kube_discovery)

pintle_library(kube_usage     DIR api/kube/usage
  DEPS pintle_task pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_request pintle_kube_read
       pintle_kube_webhook pintle_kube_connect)

pintle_library(kube_serve     DIR api/kube/serve
  DEPS pintle_http pintle_store pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_kube_request
       pintle_kube_auth pintle_kube_webhook pintle_kube_admit pintle_kube_read pintle_kube_write
       pintle_kube_connect pintle_kube_discovery pintle_kube_custom pintle_kube_housekeeping pintle_kube_aggregate
       pintle_task pintle_kube_inspect pintle_kube_usage pintle_kube_identity)

pintle_library(frame          DIR controllers/frame  DEPS pintle_http pintle_kube_schema pintle_kube_object)

pintle_library(manager        DIR controllers/manager SUBDIRS workload cluster network volume access
  DEPS pintle_tls pintle_http pintle_kube_schema pintle_kube_object pintle_kube_rules pintle_kube_cel pintle_kube_jws
       pintle_frame PkgConfig::CRYPTO m)

pintle_library(scheduler      DIR controllers/scheduler DEPS pintle_kube_object pintle_kube_cel pintle_frame)

pintle_library(kube_client    DIR controllers/client
  DEPS pintle_http pintle_task pintle_fetch pintle_kube_schema pintle_kube_object pintle_kube_kubeconfig
       pintle_frame)

pintle_library(netlink        DIR node/netlink DEPS pintle_http pintle_task PkgConfig::MNL)

pintle_library(kube_proxy     DIR node/proxy
  DEPS pintle_srv pintle_task pintle_kube_object pintle_frame pintle_kube_client pintle_netlink)

pintle_library(kube_netpol    DIR node/netpol
  DEPS pintle_task pintle_kube_object pintle_frame pintle_kube_client pintle_kube_proxy pintle_netlink)

pintle_library(kube_dns       DIR node/dns    SUBDIRS plugins
  DEPS pintle_tls pintle_task pintle_kube_object pintle_frame pintle_kube_client)

pintle_library(kubelet_pod    DIR node/kubelet/pod DEPS pintle_kube_object pintle_kube_rules pintle_frame)

pintle_library(simulated      DIR node/simulated
  DEPS pintle_http pintle_kube_schema pintle_kube_object pintle_frame pintle_kubelet_pod)

pintle_library(kubelet        DIR node/kubelet   SUBDIRS cri run probe host cluster network volume device serve housekeeping builtin
  DEPS pintle_tls pintle_srv pintle_http pintle_grpc pintle_task pintle_fetch pintle_kube_rpc pintle_kube_schema pintle_kube_object
       pintle_kube_identity pintle_kube_kubeconfig pintle_frame pintle_kube_client pintle_kubelet_pod pintle_kube_proxy pintle_kube_netpol pintle_netlink PkgConfig::ZLIB PkgConfig::ZSTD)

pintle_library(hosts          DIR cluster
  SUBDIRS record host up members restore settings keys status checks install runtime failover
  DEPS pintle_kube_schema pintle_kube_object pintle_common_rules)

include(${PROJECT_SOURCE_DIR}/cmake/embed_units.cmake)
pintle_library(cluster        DIR cluster
  SUBDIRS system server record/act host/act up/act members/act restore/act settings/act keys/act status/act failover/act runtime/act checks/act
  DEPS pintle_tls pintle_http pintle_task pintle_fetch pintle_srv pintle_store pintle_wal pintle_engine pintle_etcd pintle_raft_member
       pintle_kube_schema pintle_kube_object pintle_kube_identity pintle_kube_request pintle_kube_connect pintle_kube_serve pintle_frame
       pintle_kube_client pintle_kube_kubeconfig pintle_netlink pintle_kube_dns pintle_kube_proxy pintle_kubelet pintle_kubelet_pod pintle_hosts pintle_migrate pintle_backup
       pintle_client pintle_proto pintle_offsite pintle_age pintle_kube_storage pintle_kube_jws PkgConfig::SECCOMP)

pintle_library(undelete       DIR cluster/undelete
  DEPS pintle_http pintle_kube_schema pintle_kube_object pintle_kube_storage pintle_frame pintle_kube_client
       pintle_hosts pintle_cluster pintle_migrate pintle_changes pintle_kube_write)

pintle_library(manifests      DIR cluster/manifests
  DEPS pintle_http pintle_kube_schema pintle_kube_object pintle_kube_fields pintle_kube_client pintle_cluster)

pintle_library(kube_commands  DIR tools/pintle-kube SUBDIRS cluster
  DEPS pintle_tls pintle_http pintle_task pintle_store pintle_cli pintle_member_settings pintle_server pintle_kube_object
       pintle_kube_identity pintle_kube_request pintle_kube_jws pintle_kube_serve pintle_frame pintle_manager
       pintle_scheduler pintle_kube_client pintle_netlink pintle_kube_proxy pintle_kube_dns pintle_kubelet
       pintle_kubelet_pod pintle_simulated pintle_fetch pintle_raft_member pintle_kube_inspect pintle_kube_schema
       pintle_srv pintle_wal pintle_etcd pintle_client pintle_proto pintle_migrate pintle_backup pintle_utl
       pintle_offsite pintle_s3 pintle_age pintle_hosts pintle_cluster pintle_kube_auth pintle_kube_rpc
       pintle_kube_storage pintle_kube_write pintle_undelete pintle_manifests pintle_report)
add_executable(pintle-kube tools/pintle-kube/main.c)
pintle_settings(pintle-kube)
target_link_libraries(pintle-kube PRIVATE pintle_kube_commands)

# Each library and each relocation costs memory on every node: node/README.md, "Processes".
pintle_program(pintle-node    DIR tools/pintle-node         DEPS pintle_kube_commands)
target_link_options(pintle-node PRIVATE LINKER:--as-needed,--gc-sections)
include(CheckCSourceRuns)
block() # Packed relocations need a linker and a C library that agree on them.
  set(CMAKE_REQUIRED_LINK_OPTIONS LINKER:--fatal-warnings,-z,pack-relative-relocs)
  check_c_source_runs("int x, *p = &x; int main(void) { return p != &x; }" PINTLE_PACKS_RELOCATIONS)
endblock()
if(PINTLE_PACKS_RELOCATIONS)
  target_link_options(pintle_kube_commands INTERFACE LINKER:-z,pack-relative-relocs)
endif()

pintle_program(pintle-bench-kube DIR bench/kube
  DEPS pintle_fetch pintle_http pintle_kube_object pintle_tls)

pintle_program(pintle-bench-dns DIR bench/dns DEPS pintle_kube_dns)

# Link-time optimization knows neither symbols that are defined in assembly, nor switches of stacks.
if(CMAKE_C_FLAGS MATCHES "-flto")
  set_source_files_properties(cluster/runtime/act/pause_program.c base/stack.c
    PROPERTIES COMPILE_OPTIONS -fno-lto)
endif()
