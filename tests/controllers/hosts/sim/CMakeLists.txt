# The simulated hosts of a cluster, and builds of them with planted bugs.
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(hosts_sim OBJECT ${sources} ../../sim/seeds.c)
pintle_settings(hosts_sim)
target_link_libraries(hosts_sim PUBLIC pintle_hosts)

function(hosts_sim_program name)
  add_executable(${name} ${ARGN})
  pintle_settings(${name})
  target_link_libraries(${name} PRIVATE hosts_sim)
  set_target_properties(${name} PROPERTIES LINKER_LANGUAGE C
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endfunction()

hosts_sim_program(hosts-sim)
