# This file builds the tests, and runs.txt says which of them run when.
# tests/ mirrors the tree: a folder's tests link the folder's target and nothing above it.
pintle_tests(DIR base        DEPS pintle_base)
pintle_tests(DIR api/proto   DEPS pintle_proto)
pintle_tests(DIR wal         DEPS pintle_wal)
pintle_tests(DIR raft/core   DEPS pintle_raft_core)
pintle_tests(DIR raft/peer   DEPS pintle_raft_peer)
pintle_tests(DIR raft/member DEPS pintle_raft_member pintle_raft_peer)
# Generates the requests of the engine's model test and of the comparison with etcd.
pintle_library(shapes DIR tests/shapes DEPS pintle_base pintle_proto)
pintle_tests(DIR engine      DEPS pintle_engine pintle_shapes)
target_link_libraries(engine_test_founding PRIVATE pintle_migrate)
target_link_libraries(engine_test_dictionary PRIVATE PkgConfig::OPENSSL)
# See engine/wrap.h.
target_link_options(engine_helpers INTERFACE LINKER:--wrap=pthread_mutex_unlock)
foreach(test test_lmdb_failures test_resident)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS engine/${test}.c)
  file(STRINGS engine/${test}.c wrapped REGEX "^WRAP")
  list(TRANSFORM wrapped REPLACE "^WRAP.([a-z_]+).*" "LINKER:--wrap=\\1")
  target_link_options(engine_${test} PRIVATE ${wrapped})
endforeach()
pintle_tests(DIR engine/watch DEPS pintle_engine)
pintle_tests(DIR engine/auth DEPS pintle_engine)
target_sources(engine_auth_test_engine PRIVATE engine/engine_fixture.c engine/install_support.c
  engine/bolt_support.c engine/scan_compare.c)
pintle_tests(DIR api/tls     DEPS pintle_tls)
target_sources(api_tls_test_file PRIVATE api/http/tls_certs.c)
target_sources(api_tls_test_name PRIVATE api/http/tls_certs.c)
pintle_tests(DIR api/srv     DEPS pintle_srv)
pintle_tests(DIR api/s3      DEPS pintle_s3)
pintle_tests(DIR api/http    DEPS pintle_http)
pintle_tests(DIR api/grpc    DEPS pintle_grpc)
pintle_tests(DIR api/gateway DEPS pintle_gateway)
pintle_tests(DIR api/client  DEPS pintle_client pintle_grpc)
target_sources(api_client_test_secure PRIVATE api/http/tls_certs.c)
pintle_tests(DIR api/channel DEPS pintle_channel pintle_grpc)
pintle_tests(DIR api/proxy   DEPS pintle_proxy)
pintle_tests(DIR api/peer    DEPS pintle_peer)
pintle_tests(DIR api/etcd    DEPS pintle_etcd)

# The parts of authentication that stand for themselves, without the server around them.
file(GLOB auth_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/api/etcd/auth_*.c)
pintle_tests(DIR api/auth    DEPS pintle_store PkgConfig::CRYPTO)
foreach(test token_simple jwt who)
  target_sources(api_auth_test_${test} PRIVATE ${auth_sources})
endforeach()
pintle_fuzz(jwt          DEPS pintle_engine pintle_tls)
target_sources(fuzz_jwt PRIVATE ${auth_sources})

pintle_tests(DIR bench       DEPS pintle_base)
target_sources(bench_test_histogram PRIVATE ${PROJECT_SOURCE_DIR}/bench/histogram.c)

pintle_tests(DIR recovery/migrate DEPS pintle_migrate)
pintle_tests(DIR tools/lib/report DEPS pintle_report)
pintle_fuzz(report DEPS pintle_report)
pintle_tests(DIR recovery/backup DEPS pintle_backup)
pintle_tests(DIR recovery/offsite DEPS pintle_offsite)
# Its model bucket defines the functions of api/s3, so the linker takes none from that library.
pintle_simulator(offsite-sim DIR recovery/offsite/sim SOURCES controllers/sim/seeds.c
  DEPS pintle_offsite pintle_task)
pintle_fuzz(offsite      DEPS pintle_offsite)
pintle_tests(DIR recovery/diagnosis DEPS pintle_diagnosis)
pintle_fuzz(etcd_wal     DEPS pintle_migrate)
pintle_fuzz(etcd_snap    DEPS pintle_migrate)
pintle_tests(DIR tools/cli DEPS pintle_cli)
pintle_tests(DIR tools/pintle DEPS pintle_server)
target_sources(tools_pintle_test_certificate_watch PRIVATE api/http/tls_certs.c)
target_sources(tools_pintle_test_tls_trial PRIVATE api/http/tls_certs.c)
pintle_tests(DIR tools/pintle/state DEPS pintle_server)
pintle_tests(DIR tools/pintle/up DEPS pintle_up)
pintle_fuzz(invitation DEPS pintle_host_record pintle_tls)
target_sources(fuzz_invitation PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintle/state/keys.c)
pintle_fuzz(statement DEPS pintle_server)
pintle_tests(DIR tools/pintlectl DEPS pintle_cli pintle_proto)
foreach(part txn_text failure_texts)
  target_sources(tools_pintlectl_test_txn_text PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintlectl/${part}.c)
endforeach()
foreach(part failure_texts member_name retry)
  target_sources(tools_pintlectl_test_choices PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintlectl/${part}.c)
endforeach()
pintle_fuzz(dashboard_metrics DEPS pintle_base)
foreach(target tools_pintlectl_test_dashboard_metrics fuzz_dashboard_metrics)
  target_sources(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintlectl/dashboard_metrics.c)
  target_link_libraries(${target} PRIVATE pintle_diagnosis)
endforeach()

pintle_fuzz(cgroups      DEPS pintle_base)
pintle_fuzz(env_file     DEPS pintle_base)
pintle_fuzz(url          DEPS pintle_base)
pintle_fuzz(wire         DEPS pintle_base)
pintle_fuzz(name_files   DEPS pintle_srv)
pintle_fuzz(tls_name     DEPS pintle_tls)
pintle_fuzz(tls_chain    DEPS pintle_tls)
target_link_options(fuzz_tls_chain PRIVATE LINKER:--wrap=X509_verify)
pintle_fuzz(tls_file     DEPS pintle_tls)
pintle_fuzz(tls_bundle   DEPS pintle_tls)
pintle_fuzz(tls_hello    DEPS pintle_http)
target_sources(fuzz_tls_hello PRIVATE api/http/tls_certs.c)
pintle_fuzz(age          DEPS pintle_age)
pintle_fuzz(s3           DEPS pintle_s3)
pintle_fuzz(archive      DEPS pintle_backup)
pintle_fuzz(wal          DEPS pintle_wal)
pintle_fuzz(peer         DEPS pintle_raft_peer)
pintle_fuzz(peer_stream  DEPS pintle_raft_peer)
pintle_fuzz(peer_head    DEPS pintle_raft_peer)
pintle_fuzz(conf_change  DEPS pintle_raft_core)
pintle_fuzz(record       DEPS pintle_engine)
pintle_fuzz(stored_record DEPS pintle_engine)
pintle_fuzz(index        DEPS pintle_engine)
pintle_fuzz(bolt         DEPS pintle_engine)
pintle_fuzz(store_check  DEPS pintle_engine)
pintle_fuzz(resync       DEPS pintle_engine)
pintle_fuzz(saved_index  DEPS pintle_engine)
pintle_fuzz(install      DEPS pintle_engine)
pintle_fuzz(pairs        DEPS pintle_engine)
pintle_fuzz(membership   DEPS pintle_engine)
pintle_fuzz(apply        DEPS pintle_engine)
pintle_fuzz(request      DEPS pintle_engine)
pintle_fuzz(top          DEPS pintle_etcd)
pintle_fuzz(audit        DEPS pintle_etcd)
pintle_fuzz(unpack       DEPS pintle_engine)
pintle_fuzz(http         DEPS pintle_http)
pintle_fuzz(grpc         DEPS pintle_grpc)
pintle_fuzz(gateway      DEPS pintle_gateway)
pintle_fuzz(websocket    DEPS pintle_gateway)
pintle_fuzz(watch_scan   DEPS pintle_proxy)
pintle_fuzz(flags        DEPS pintle_cli pintle_raft_member PkgConfig::OPENSSL)
target_sources(fuzz_flags PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintle/flags.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/flags_gates.c ${PROJECT_SOURCE_DIR}/tools/pintle/flags_old.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/flag_table.c ${PROJECT_SOURCE_DIR}/tools/pintle/cluster.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/url.c)
pintle_fuzz(yaml         DEPS pintle_cli pintle_base pintle_yaml)
target_sources(fuzz_yaml PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintle/flags.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/flags_gates.c ${PROJECT_SOURCE_DIR}/tools/pintle/flags_old.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/flag_table.c ${PROJECT_SOURCE_DIR}/tools/pintle/yaml.c
  ${PROJECT_SOURCE_DIR}/tools/pintle/config_file.c ${PROJECT_SOURCE_DIR}/tools/pintle/url.c)

# Alters a stopped member's store, for the tests of corruption checks.
pintle_program(alter_store DIR tests/alter_store DEPS pintle_engine)
# The differential test against etcd; tests/oracle/run starts the servers and calls it.
pintle_program(oracle    DIR tests/oracle DEPS pintle_client pintle_shapes)
set_target_properties(oracle PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

pintle_program(piece-maker DIR tests/piece_maker DEPS pintle_backup pintle_age)
pintle_program(bucket-probe DIR tests/bucket_probe DEPS pintle_s3 pintle_age)
set_target_properties(bucket-probe piece-maker PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# For the comparison with Go's crypto/x509.
pintle_program(x509-probe DIR tests/interop/x509/probe DEPS pintle_tls)
set_target_properties(x509-probe PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

pintle_program(kills     DIR tests/kills DEPS pintle_client)
set_target_properties(kills PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# Failing disks, kills and pauses of real processes.
pintle_program(fault-inject DIR tests/fault/inject DEPS pintle_base)
set_target_properties(fault-inject PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# Clusters of real processes: the judge of histories and its tests, the clients, the wires between namespaces.
pintle_tests(DIR cluster DEPS pintle_base)
pintle_program(cluster-check    DIR tests/cluster/checker  DEPS pintle_base)
pintle_program(cluster-workload DIR tests/cluster/workload DEPS pintle_client)
pintle_program(cluster-wires    DIR tests/cluster/wires    DEPS pintle_base)
foreach(program cluster-check cluster-workload cluster-wires)
  set_target_properties(${program} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endforeach()
foreach(source check.c check_events.c check_search.c history.c)
  target_sources(cluster-check PRIVATE ${PROJECT_SOURCE_DIR}/tests/cluster/${source})
endforeach()
target_sources(cluster-workload PRIVATE ${PROJECT_SOURCE_DIR}/tests/cluster/history.c)

# Whole clusters on simulated disks, clocks and networks.
pintle_simulator(sim DIR sim SOURCES engine/scan_compare.c
  DEPS pintle_migrate pintle_raft_member pintle_raft_peer pintle_engine)
set_target_properties(sim PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/sim)
include(tiny.cmake OPTIONAL)

include(kube.cmake)

pintle_check_all_tests_are_built()

# All that the tests with processes need.
add_custom_target(test-programs)
pintle_depend_on_programs(test-programs ${PROJECT_SOURCE_DIR})
pintle_depend_on_programs(test-programs ${CMAKE_CURRENT_SOURCE_DIR})

# ctest asks runs.txt for the tests each time that it starts.
file(CONFIGURE OUTPUT ask_table.cmake @ONLY CONTENT [[
execute_process(COMMAND /usr/bin/python3 -m dev.runs.ctest "@PROJECT_BINARY_DIR@" @CMAKE_CROSSCOMPILING_EMULATOR@
  WORKING_DIRECTORY "@PROJECT_SOURCE_DIR@/tools" OUTPUT_FILE "@CMAKE_CURRENT_BINARY_DIR@/runs.cmake"
  COMMAND_ERROR_IS_FATAL ANY)
include("@CMAKE_CURRENT_BINARY_DIR@/runs.cmake")
]])
set_property(DIRECTORY PROPERTY TEST_INCLUDE_FILES ${CMAKE_CURRENT_BINARY_DIR}/ask_table.cmake)
