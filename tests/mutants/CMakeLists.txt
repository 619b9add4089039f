# -DPINTLE_MUTANT=F1 builds everything with that bug of mutants.toml. A changed copy takes the place
# of one source file, so the product's code has no hooks.
set(PINTLE_MUTANT "" CACHE STRING "a known bug to build in, to test the tests")

add_test(NAME mutants/fit COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --check)

if(PINTLE_MUTANT)
  message(WARNING "This build contains the bug ${PINTLE_MUTANT}. Never give it real data.")
  execute_process(
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/run --write ${PINTLE_MUTANT} ${CMAKE_CURRENT_BINARY_DIR}
    OUTPUT_VARIABLE original COMMAND_ERROR_IS_FATAL ANY)
  set(copy ${CMAKE_CURRENT_BINARY_DIR}/${PINTLE_MUTANT}.c)
  set(original ${PROJECT_SOURCE_DIR}/${original})
  get_directory_property(targets DIRECTORY ${PROJECT_SOURCE_DIR} BUILDSYSTEM_TARGETS)
  foreach(target ${targets})
    get_target_property(sources ${target} SOURCES)
    if(original IN_LIST sources)
      list(REMOVE_ITEM sources ${original})
      set_target_properties(${target} PROPERTIES SOURCES "${sources};${copy}")
      set_source_files_properties(${copy} TARGET_DIRECTORY ${target} PROPERTIES COMPILE_OPTIONS -w)
    endif()
  endforeach()
endif()
