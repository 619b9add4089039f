# The simulated control plane, and builds of it with planted bugs.
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_library(kube_sim OBJECT ${sources})
pintle_settings(kube_sim)
target_link_libraries(kube_sim PUBLIC pintle_world)

function(kube_sim_program name)
  add_executable(${name} ${ARGN})
  pintle_settings(${name})
  target_link_libraries(${name} PRIVATE kube_sim)
  set_target_properties(${name} PROPERTIES LINKER_LANGUAGE C
    RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests)
endfunction()

kube_sim_program(kube-sim)
