# The store once more, with the tiny thresholds and the marks of base/rare.h. Thresholds change the
# layout of structs, so no program may link both this library and one that it repeats.
add_library(pintle_tiny STATIC EXCLUDE_FROM_ALL sim/tiny/record.c)
pintle_settings(pintle_tiny)
target_compile_definitions(pintle_tiny PUBLIC PINTLE_TINY)
target_link_libraries(pintle_tiny PUBLIC pintle_base pintle_proto PkgConfig::LMDB PkgConfig::LIBCRYPT)
foreach(library engine wal raft_core raft_peer raft_member)
  get_target_property(sources pintle_${library} SOURCES)
  target_sources(pintle_tiny PRIVATE ${sources})
endforeach()

add_custom_target(tiny)

function(pintle_tiny_program name)
  pintle_test_program(${name} EXCLUDE_FROM_ALL ${ARGN})
  target_link_libraries(${name} PRIVATE pintle_tiny)
endfunction()

get_target_property(sources sim SOURCES)
pintle_tiny_program(sim-tiny ${sources} ${PROJECT_SOURCE_DIR}/tools/lib/migrate/head.c)
set_target_properties(sim-tiny PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/tests/sim)
add_dependencies(tiny sim-tiny)
