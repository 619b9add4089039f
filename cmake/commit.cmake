# Run at each build: writes the source of pintle_commit (base/version.h) if the commit has changed.
# cmake -DSOURCE_DIR=... -DOUTPUT=... -P cmake/commit.cmake
cmake_minimum_required(VERSION 3.25)
set(commit "$Format:%h$") # `git archive` fills this in
if(EXISTS "${SOURCE_DIR}/.git")
  execute_process(COMMAND git describe --tags --always --dirty WORKING_DIRECTORY "${SOURCE_DIR}"
                  OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
endif()
if(NOT commit MATCHES "^[A-Za-z0-9._/+-]+$")
  set(commit unknown)
endif()
file(CONFIGURE OUTPUT "${OUTPUT}" CONTENT "const char pintle_commit[] = \"@commit@\";\n" @ONLY)
