# Tests of the Kubernetes layer.
set(PINTLE_CASE_OPTIONS -O0 -U_FORTIFY_SOURCE) # these cases take longer to optimize than to run
foreach(folder task fetch)
  pintle_tests(DIR api/${folder} DEPS pintle_${folder})
endforeach()
pintle_tests(DIR api/store DEPS pintle_server pintle_task)
target_link_options(api_store_test_store PRIVATE LINKER:--wrap=engine_kv_try)
pintle_fuzz(store_messages DEPS pintle_store)
pintle_fuzz(scheduler_config DEPS pintle_scheduler)
foreach(folder schema object cel rules patch fields table rpc storage custom request read webhook auth admit connect usage serve)
  pintle_tests(DIR api/kube/${folder} DEPS pintle_kube_${folder})
endforeach()
pintle_tests(DIR api/kube/discovery DEPS pintle_kube_discovery pintle_kube_custom)
foreach(test rpc_test_rpc webhook_test_hook auth_test_reload usage_test_collector)
  target_sources(api_kube_${test} PRIVATE api/task/stage.c)
endforeach()
target_link_options(api_kube_read_test_outbox PRIVATE LINKER:--wrap=loop_turn_ms)
target_sources(api_fetch_test_fetch PRIVATE api/http/tls_certs.c)
target_link_options(api_fetch_test_fetch PRIVATE LINKER:--wrap=resolve_host,--wrap=SSL_connect)
pintle_fuzz(fetch DEPS pintle_fetch)
pintle_tests(DIR strict DEPS pintle_kube_storage pintle_grpc pintle_client)
target_sources(strict_test_planted PRIVATE api/kube/storage/model_store.c)
pintle_program(cel-evaluate DIR tests/api/kube/cel/conformance DEPS pintle_kube_cel)
pintle_program(planted-kube DIR tests/kube/controllers/planted DEPS pintle_kube_commands)
target_sources(planted-kube PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintle-kube/main.c)
target_link_options(planted-kube PRIVATE LINKER:--wrap=controller_manager_select)
pintle_fuzz(controllers_csr DEPS pintle_manager)

pintle_tests(DIR controllers/frame DEPS pintle_frame)
pintle_tests(DIR cluster/hosts DEPS pintle_hosts)
pintle_tests(DIR cluster/undelete DEPS pintle_undelete)
pintle_tests(DIR cluster/manifests DEPS pintle_manifests)
pintle_fuzz(undelete DEPS pintle_undelete)
pintle_fuzz(manifests DEPS pintle_manifests pintle_kube_fields)
pintle_tests(DIR cluster/hosts/system DEPS pintle_cluster)
target_link_options(cluster_hosts_system_test_remove PRIVATE
  LINKER:--wrap=cluster_connect,--wrap=cluster_urls,--wrap=cluster_probe,--wrap=cluster_call
  LINKER:--wrap=task_await_for)
pintle_tests(DIR controllers/client DEPS pintle_kube_client)
pintle_tests(DIR node/proxy DEPS pintle_kube_proxy)
pintle_tests(DIR node/netpol DEPS pintle_kube_netpol)
pintle_tests(DIR node/dns DEPS pintle_kube_dns)
pintle_library(world DIR tests/controllers
  DEPS pintle_manager pintle_scheduler pintle_kube_rules pintle_kube_patch)
foreach(folder world scheduler manager/workload manager/cluster manager/network manager/volume
    manager/access)
  pintle_tests(DIR controllers/${folder} DEPS pintle_world)
endforeach()

pintle_simulator(kube-sim DIR controllers/sim DEPS pintle_world)
pintle_simulator(hosts-sim DIR cluster/hosts/sim
  SOURCES controllers/sim/seeds.c cluster/hosts/phases.c DEPS pintle_kube_commands)
pintle_simulator(volumes-sim DIR node/kubelet/sim SOURCES controllers/sim/seeds.c
  DEPS pintle_kubelet)
# The linker replaces each function that the simulator defines with SIMULATE.
function(pintle_wrap name folder)
  file(GLOB sources ${PROJECT_SOURCE_DIR}/tests/${folder}/*.c)
  set(list ${CMAKE_CURRENT_BINARY_DIR}/${name}.wraps)
  add_custom_command(OUTPUT ${list} DEPENDS ${sources} VERBATIM
    COMMAND sed -n "s/^SIMULATE(\\([^,]*\\),.*/--wrap=\\1/w ${list}" ${sources})
  target_sources(${name} PRIVATE ${list})
  target_link_options(${name} PRIVATE -Wl,@${list}) # after -Xlinker, clang would read the file
  # The C library's headers must not turn one simulated call into another.
  target_compile_options(${name} PRIVATE -Wno-unused-parameter -U_FORTIFY_SOURCE)
endfunction()
pintle_wrap(hosts-sim cluster/hosts/sim)
pintle_wrap(volumes-sim node/kubelet/sim)
pintle_simulator(failover-sim DIR cluster/hosts/failover SOURCES controllers/sim/seeds.c
  DEPS pintle_hosts)

pintle_fuzz(cluster DEPS pintle_kube_commands)
pintle_fuzz(findings DEPS pintle_hosts)
pintle_fuzz(privileges DEPS pintle_hosts)
pintle_fuzz(informer DEPS pintle_kube_client)
pintle_tests(DIR node/kubelet/host DEPS pintle_kubelet)
pintle_tests(DIR node/kubelet/builtin DEPS pintle_kubelet)
pintle_tests(DIR node/kubelet/cluster DEPS pintle_kubelet)
pintle_tests(DIR node/kubelet/shell DEPS pintle_kubelet pintle_kube_patch)
target_link_options(node_kubelet_shell_helpers INTERFACE
  LINKER:--wrap=uv_now,--wrap=pthread_create,--wrap=pthread_join)
pintle_fuzz(node_checkpoints DEPS pintle_kubelet)
pintle_fuzz(node_cni DEPS pintle_kubelet)
pintle_fuzz(node_config DEPS pintle_kubelet)
pintle_fuzz(toml DEPS pintle_hosts)
pintle_fuzz(node_filters DEPS pintle_kubelet)
pintle_fuzz(node_log DEPS pintle_kubelet)
pintle_fuzz(node_images DEPS pintle_kubelet)
pintle_fuzz(registries DEPS pintle_hosts)

pintle_tests(DIR node/kubelet/pod DEPS pintle_kubelet pintle_kube_patch)
pintle_fuzz(node_pod DEPS pintle_kubelet_pod pintle_fetch)
pintle_fuzz(node_ports DEPS pintle_kubelet)
pintle_fuzz(node_rpc DEPS pintle_kubelet)
pintle_fuzz(node_verdict DEPS pintle_kubelet)

# tests/fuzz/fuzz_kube_FOLDER_NAME.c links api/kube/FOLDER.
file(GLOB harnesses CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR}/fuzz fuzz/fuzz_kube_*.c)
foreach(source ${harnesses})
  string(REGEX MATCH "^fuzz_((kube_[a-z]+).*)\\.c$" matched ${source})
  pintle_fuzz(${CMAKE_MATCH_1} DEPS pintle_${CMAKE_MATCH_2})
endforeach()
target_link_libraries(fuzz_kube_rules_kinds PRIVATE pintle_kube_table)
target_link_options(fuzz_kube_serve_files PRIVATE LINKER:--wrap=str_read_file,--wrap=view_open)

# Harnesses that read JSON or YAML. Other builds only compile their mutator.
add_library(fuzz-trees OBJECT fuzz/mutate_tree.c)
pintle_settings(fuzz-trees)
target_compile_options(fuzz-trees PRIVATE -Wno-missing-prototypes)
target_link_libraries(fuzz-trees PRIVATE pintle_kube_object)
if(PINTLE_FUZZ)
  foreach(name kube_admit_webhook kube_custom_schema kube_discovery_excerpt kube_fields_apply
      kube_kubeconfig_plugin kube_object_json kube_oidc_claims kube_oidc_keys kube_patch_kinds kube_rules_kinds
      kube_serve_files kube_storage_keyring kube_storage_value kube_usage_summary node_checkpoints
      node_config node_pod scheduler_config)
    target_link_libraries(fuzz_${name} PRIVATE fuzz-trees)
  endforeach()
endif()

pintle_program(example-controller DIR tests/example DEPS pintle_frame pintle_kube_client)
set_target_properties(example-controller PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)

# pintle-kube with further defaults, as the next release may have them.
pintle_program(pintle-kube-later DIR tests/later_release DEPS pintle_kube_commands)
target_sources(pintle-kube-later PRIVATE ${PROJECT_SOURCE_DIR}/tools/pintle-kube/main.c)
set_target_properties(pintle-kube-later PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
target_sources(api_kube_rules_test_later_defaults PRIVATE later_release/defaults.c)
