# Optimisation, hardening and warnings, for every way of configuring the build.

option(PINTLE_WERROR "make warnings errors, as the presets for development do" OFF)
option(PINTLE_COVERAGE "count which code runs (needs clang)" OFF)

set(PINTLE_WARNINGS -Wall -Wextra -Wconversion -Wshadow -Wvla -Wswitch-enum -Wstrict-prototypes
    -Wmissing-prototypes -Wformat=2)
if(CMAKE_C_COMPILER_ID MATCHES Clang) # gcc allows a short initializer inside a designated one
  list(APPEND PINTLE_WARNINGS -Wno-missing-field-initializers)
endif()
if(PINTLE_WERROR)
  list(APPEND PINTLE_WARNINGS -Werror)
endif()

if(NOT CMAKE_BUILD_TYPE AND NOT CMAKE_C_FLAGS MATCHES "(^| )-O")
  string(PREPEND CMAKE_C_FLAGS "-O2 -g -fno-omit-frame-pointer ")
endif()

add_link_options(LINKER:-z,relro,-z,now,-z,noexecstack)
# A crash report names the build, and takes the compiler's unwinder into the program.
add_link_options(LINKER:--build-id -static-libgcc)

# _FORTIFY_SOURCE needs optimisation, and a sanitizer makes finer checks of its own.
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
set(all_flags "${CMAKE_C_FLAGS} ${CMAKE_C_FLAGS_${build_type}}")
if(all_flags MATCHES "(^| )-O[^0]" AND NOT all_flags MATCHES "-fsanitize")
  add_compile_options(-fPIE -fstack-protector-strong -fstack-clash-protection)
  add_link_options(-pie)
  # Each of these needs a recent compiler or one kind of processor.
  include(CheckCCompilerFlag)
  foreach(flag -ftrivial-auto-var-init=zero -fcf-protection=full -mbranch-protection=standard)
    string(MAKE_C_IDENTIFIER "HAS${flag}" has_flag)
    check_c_compiler_flag(${flag} ${has_flag})
    if(${has_flag})
      add_compile_options(${flag})
    endif()
  endforeach()
  if(NOT all_flags MATCHES "_FORTIFY_SOURCE")
    # Where glibc or the compiler lacks level 3, glibc's headers warn and use level 2.
    include(CheckCSourceCompiles)
    set(CMAKE_REQUIRED_FLAGS "-O2 -Werror -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=3")
    check_c_source_compiles("#include <string.h>\nint main(void) { return 0; }" HAS_FORTIFY_3)
    unset(CMAKE_REQUIRED_FLAGS)
    add_compile_options(-U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=$<IF:$<BOOL:${HAS_FORTIFY_3}>,3,2>)
  endif()
endif()

if(all_flags MATCHES "-fsanitize")
  include(${CMAKE_CURRENT_LIST_DIR}/sanitizers.cmake)
endif()
if(PINTLE_COVERAGE)
  include(${CMAKE_CURRENT_LIST_DIR}/coverage.cmake)
endif()

# For programs that are never released. See docs/internals/platforms.md, "Compilers and linkers".
include(CheckLinkerFlag)
check_linker_flag(C -fuse-ld=lld HAS_LLD)
if(HAS_LLD AND NOT all_flags MATCHES "-flto") # lld cannot read GCC's intermediate code
  set(PINTLE_FAST_LINKER -fuse-ld=lld LINKER:--threads=1)
endif()
if(all_flags MATCHES "-fsanitize" OR PINTLE_COVERAGE)
  add_link_options(${PINTLE_FAST_LINKER})
endif()
