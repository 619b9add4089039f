cmake_minimum_required(VERSION 3.25)
project(pintle VERSION 0.8.0 LANGUAGES C)

set(CMAKE_C_STANDARD 17)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
set(THREADS_PREFER_PTHREAD_FLAG ON)

option(PINTLE_FUZZ "build the libFuzzer harnesses (needs clang)" OFF)
set(PINTLE_TESTS AUTO CACHE STRING "build the tests: ON, OFF, or AUTO for where cmocka is installed")

include(cmake/flags.cmake)
include(cmake/pintle.cmake)
include(cmake/dependencies.cmake)

# Who may know whom: the DEPS line of each folder is its list of permissions, and arrows point
# downwards only (docs/internals/map.md).
# Only the programs that read YAML link libyaml.
pintle_library(yaml           DIR base         FILES yaml_scalar yaml_tree DEPS pintle_base PkgConfig::YAML)
pintle_library(base           DIR base         DEPS Threads::Threads PkgConfig::XXHASH PkgConfig::ZLIB ${OLD_GLIBC_LIBRARIES})
if(CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
  set_source_files_properties(base/hash_avx2.c PROPERTIES COMPILE_OPTIONS "-mavx2;-O3")
endif()
pintle_protos(proto           DIR api/proto    DEPS PkgConfig::PROTOBUFC)
pintle_library(wal            DIR wal          DEPS pintle_base)
pintle_library(raft_core      DIR raft/core    DEPS pintle_base)
pintle_library(raft_peer      DIR raft/peer    DEPS pintle_base pintle_raft_core)
pintle_library(engine         DIR engine       DEPS pintle_base pintle_proto PkgConfig::LMDB PkgConfig::LIBCRYPT PkgConfig::ZSTD)
set(dictionary_source ${PROJECT_BINARY_DIR}/generated/dictionary_1.c)
add_custom_command(OUTPUT ${dictionary_source} DEPENDS engine/dictionaries/1 cmake/embed_dictionary.cmake VERBATIM
  COMMAND ${CMAKE_COMMAND} -DINPUT=${PROJECT_SOURCE_DIR}/engine/dictionaries/1 -DNAME=compress_dictionary_1
          -DOUTPUT=${dictionary_source} -P ${PROJECT_SOURCE_DIR}/cmake/embed_dictionary.cmake)
add_library(pintle_dictionaries STATIC ${dictionary_source})
pintle_settings(pintle_dictionaries)
target_link_libraries(pintle_engine PUBLIC pintle_dictionaries)
pintle_library(raft_member    DIR raft/member  DEPS pintle_base pintle_proto pintle_wal pintle_raft_core pintle_engine)
pintle_library(tls_curl       DIR api/tls      FILES curl DEPS pintle_tls PkgConfig::CURL)
pintle_library(tls            DIR api/tls      DEPS pintle_base PkgConfig::OPENSSL)
pintle_library(srv            DIR api/srv      DEPS pintle_base PkgConfig::UV PkgConfig::CARES resolv)
pintle_library(age            DIR api/age      DEPS pintle_base PkgConfig::CRYPTO)
pintle_library(s3             DIR api/s3       DEPS pintle_base pintle_tls_curl PkgConfig::CRYPTO PkgConfig::CURL PkgConfig::EXPAT)
pintle_library(h2             DIR api/h2       DEPS PkgConfig::NGHTTP2 ${CMAKE_DL_LIBS})
pintle_library(http           DIR api/http
  DEPS pintle_base pintle_tls pintle_srv pintle_h2 PkgConfig::UV PkgConfig::NGHTTP2 PkgConfig::OPENSSL
       ${HTTP_PARSER_LIBRARY})
pintle_library(task           DIR api/task     DEPS pintle_base pintle_http)
pintle_library(fetch          DIR api/fetch    DEPS pintle_base pintle_tls pintle_srv pintle_http pintle_task)
pintle_library(grpc           DIR api/grpc     DEPS pintle_base pintle_proto pintle_http PkgConfig::ZLIB)
pintle_library(peer           DIR api/peer
  DEPS pintle_base pintle_raft_peer pintle_engine pintle_raft_member pintle_tls pintle_srv pintle_http
       pintle_tls_curl PkgConfig::CURL PkgConfig::ZSTD)
pintle_library(metrics_page   DIR api/client   FILES metrics_page DEPS pintle_client pintle_tls_curl)
pintle_library(client         DIR api/client   DEPS pintle_base pintle_tls pintle_srv pintle_fetch pintle_h2 PkgConfig::NGHTTP2)
pintle_library(channel        DIR api/channel  DEPS pintle_http pintle_client)
pintle_library(store          DIR api/store
  DEPS pintle_base pintle_engine pintle_raft_member pintle_http pintle_task pintle_client pintle_channel)
pintle_library(gateway        DIR api/gateway
  DEPS pintle_base pintle_proto pintle_http pintle_grpc PkgConfig::CRYPTO ${WSLAY_LIBRARY})
pintle_library(proxy          DIR api/proxy    DEPS pintle_base pintle_http pintle_grpc pintle_client pintle_channel pintle_gateway)
pintle_library(etcd           DIR api/etcd
  DEPS pintle_tls pintle_base pintle_proto pintle_engine pintle_raft_member pintle_http pintle_grpc pintle_peer
       pintle_store pintle_gateway PkgConfig::CRYPTO)
if(TARGET pintle_etcd)
  add_custom_command(TARGET pintle_etcd PRE_LINK VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE_DIR=${PROJECT_SOURCE_DIR} -P ${PROJECT_SOURCE_DIR}/cmake/methods.cmake)
endif()

pintle_library(cli            DIR tools/cli    DEPS pintle_base)
pintle_library(migrate        DIR recovery/migrate
  DEPS pintle_wal pintle_raft_core pintle_engine pintle_raft_member pintle_peer PkgConfig::CRYPTO
       PkgConfig::ZSTD)
pintle_library(backup         DIR recovery/backup DEPS pintle_wal pintle_engine pintle_raft_member pintle_migrate)
pintle_library(offsite        DIR recovery/offsite
  DEPS pintle_engine pintle_raft_member pintle_s3 pintle_age pintle_migrate pintle_backup)
pintle_library(changes        DIR recovery/changes
  DEPS pintle_proto pintle_engine pintle_client pintle_s3 pintle_migrate pintle_backup pintle_offsite)
# `pintle-kube status` shares these rules, and needs nothing of the store for them.
pintle_library(common_rules   DIR recovery/diagnosis FILES common local_backups DEPS pintle_base)
pintle_library(diagnosis      DIR recovery/diagnosis DEPS pintle_common_rules pintle_raft_member m)
pintle_library(report         DIR tools/lib/report DEPS pintle_cli pintle_task PkgConfig::ZLIB)
# What the server and a restore say and do alike, and the flags that a bug report knows.
pintle_library(member_settings DIR tools/pintle
  FILES advertised cluster dirs flag_table flags flags_gates flags_old url urls
  DEPS pintle_raft_member pintle_srv pintle_cli PkgConfig::CRYPTO)
# pintlectl finds this host's member in the record.
pintle_library(host_record    DIR tools/pintle/state FILES admin record DEPS pintle_base pintle_client)
pintle_library(server         DIR tools/pintle SUBDIRS heal preflight state
  DEPS pintle_tls pintle_proto pintle_wal pintle_raft_peer pintle_engine pintle_raft_member pintle_srv pintle_http
       pintle_fetch pintle_peer pintle_client pintle_store pintle_proxy pintle_etcd pintle_cli pintle_migrate
       pintle_backup pintle_offsite pintle_member_settings pintle_host_record pintle_report pintle_yaml
       PkgConfig::OPENSSL PkgConfig::CURL PkgConfig::YAML)
pintle_library(up             DIR tools/pintle/up
  DEPS pintle_proto pintle_wal pintle_engine pintle_srv pintle_tls pintle_client pintle_metrics_page pintle_task pintle_s3
       pintle_migrate pintle_backup pintle_offsite pintle_changes pintle_diagnosis pintle_cli pintle_report
       pintle_member_settings pintle_host_record pintle_server pintle_raft_core pintle_raft_member pintle_etcd)
add_executable(pintle tools/pintle/main.c)
pintle_settings(pintle)
target_link_libraries(pintle PRIVATE pintle_up pintle_server)
if(NOT CMAKE_C_FLAGS MATCHES "-fsanitize") # a sanitizer brings its own allocator
  # With link-time optimization, the linker sees no call of malloc and would drop the library.
  target_link_libraries(pintle PRIVATE PkgConfig::JEMALLOC
    -Wl,--push-state,--no-as-needed ${JEMALLOC_LINK_LIBRARIES} -Wl,--pop-state)
endif()
pintle_program(pintlectl      DIR tools/pintlectl
  DEPS pintle_proto pintle_srv pintle_client pintle_cli pintle_migrate pintle_member_settings pintle_utl
       pintle_diagnosis pintle_metrics_page pintle_host_record
       pintle_http pintle_fetch pintle_raft_member pintle_changes pintle_report pintle_tls_curl PkgConfig::CRYPTO PkgConfig::CURL m)
# See tools/pintlectl/lazy_curl.c. A static library has no SONAME.
execute_process(COMMAND ${CMAKE_OBJDUMP} -p ${pkgcfg_lib_CURL_curl} OUTPUT_VARIABLE curl_headers ERROR_QUIET)
if(curl_headers MATCHES "SONAME +([^ \n]+)")
  set_source_files_properties(tools/pintlectl/lazy_curl.c PROPERTIES COMPILE_DEFINITIONS CURL_SONAME="${CMAKE_MATCH_1}")
  # libcrypto looks up thousands of its own symbols at the start, so the loader should search it first.
  target_link_options(pintlectl PRIVATE LINKER:--no-as-needed ${CRYPTO_LINK_LIBRARIES} LINKER:--as-needed)
  target_link_libraries(pintlectl PRIVATE ${CMAKE_DL_LIBS})
endif()
set(page_folder ${PROJECT_SOURCE_DIR}/tools/pintlectl/page)
set(page_source ${PROJECT_BINARY_DIR}/generated/dashboard_files.c)
file(GLOB page_files CONFIGURE_DEPENDS ${page_folder}/*)
add_custom_command(OUTPUT ${page_source} DEPENDS ${page_files} cmake/embed.cmake VERBATIM
  COMMAND ${CMAKE_COMMAND} -DFOLDER=${page_folder} -DOUTPUT=${page_source}
          -P ${PROJECT_SOURCE_DIR}/cmake/embed.cmake)
target_sources(pintlectl PRIVATE ${page_source})
pintle_library(utl            DIR tools/pintleutl
  DEPS pintle_proto pintle_wal pintle_engine pintle_raft_member pintle_cli pintle_migrate pintle_backup
       pintle_s3 pintle_offsite pintle_member_settings pintle_tls PkgConfig::CRYPTO)
add_executable(pintleutl tools/pintleutl/main.c)
pintle_settings(pintleutl)
target_link_libraries(pintleutl PRIVATE pintle_utl)
pintle_program(pintle-bench   DIR bench        DEPS pintle_proto pintle_client PkgConfig::OPENSSL)

include(cmake/kube.cmake)

set(commit_source ${PROJECT_BINARY_DIR}/generated/commit.c)
add_custom_target(commit BYPRODUCTS ${commit_source} VERBATIM
  COMMAND ${CMAKE_COMMAND} -DSOURCE_DIR=${PROJECT_SOURCE_DIR} -DOUTPUT=${commit_source}
          -P ${PROJECT_SOURCE_DIR}/cmake/commit.cmake)
add_library(pintle_commit STATIC ${commit_source})
foreach(user pintle_server pintle_kube_commands pintlectl pintleutl pintle-bench)
  target_link_libraries(${user} PRIVATE pintle_commit)
endforeach()

include(cmake/install.cmake)

if(CMOCKA_FOUND)
  enable_testing()
  add_subdirectory(tests)
endif()
