# What a build with sanitizers needs besides their flags. See tests/strict/README.md.

if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
  add_compile_options(-fno-var-tracking-assignments) # a sixth of the time to compile
endif()

# With vm.mmap_rnd_bits=32, the kernel may put a position-independent program where older address
# sanitizers have their heap. A program at a fixed address also starts sooner.
set(probe_options)
if(all_flags MATCHES "-fsanitize=address")
  set(probe_options -no-pie)
  add_link_options(-no-pie)
endif()

# Where a sanitizer cannot work, say so before the build. Some causes strike one start in four.
if(NOT SANITIZERS_WORK AND NOT CMAKE_CROSSCOMPILING)
  set(probe ${CMAKE_BINARY_DIR}/sanitizer-probe)
  try_compile(has_probe SOURCE_FROM_CONTENT probe.c "int main(void) { return 0; }\n" NO_CACHE
    LINK_OPTIONS ${probe_options} COPY_FILE ${probe})
  foreach(attempt RANGE 1 20)
    execute_process(COMMAND ${probe} TIMEOUT 30 RESULT_VARIABLE status OUTPUT_QUIET ERROR_QUIET)
    if(NOT status EQUAL 0)
      message(FATAL_ERROR "An empty program fails with the sanitizers (${status}): run ${probe} "
        "to see why. Those of older compilers need `sysctl vm.mmap_rnd_bits=28` on the host, and "
        "the check for leaks needs ptrace.")
    endif()
  endforeach()
  set(SANITIZERS_WORK TRUE CACHE INTERNAL "")
endif()
