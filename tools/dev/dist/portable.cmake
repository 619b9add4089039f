# Included after project() when tools/release builds the programs of an archive.

set(PINTLE_TESTS OFF CACHE STRING "")
set(PINTLE_PACKS_RELOCATIONS OFF CACHE BOOL "") # the loader of glibc 2.28 cannot read them
set(CMAKE_C_STANDARD_LIBRARIES "${PINTLE_LAST_LIBRARIES}")

# pintle-kube finds libisal and libmnl in the archive.
set(CMAKE_BUILD_WITH_INSTALL_RPATH ON)
cmake_language(DEFER CALL
  set_target_properties pintle-kube PROPERTIES INSTALL_RPATH "$ORIGIN/../lib/pintle-kube/lib")

# The static jemalloc must come before glibc, or the linker finds malloc there and leaves it out.
cmake_language(DEFER CALL target_link_options pintle PRIVATE -umalloc -ljemalloc)
