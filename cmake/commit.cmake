# Run at each build: writes the source of pintle_commit (base/version.h) if the commit has changed,
# and the file `version` beside it. See docs/internals/releases.md, "Versions".
# cmake -DSOURCE_DIR=... -DOUTPUT=... -P cmake/commit.cmake
cmake_minimum_required(VERSION 3.25)

function(ask_git result)
  execute_process(COMMAND git ${ARGN} WORKING_DIRECTORY "${SOURCE_DIR}"
                  OUTPUT_VARIABLE answer OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  set(${result} "${answer}" PARENT_SCOPE)
endfunction()

# `git archive` fills these two in.
set(commit "$Format:%h$")
set(seconds "$Format:%ct$")
set(earlier 0)
if(EXISTS "${SOURCE_DIR}/.git")
  ask_git(commit describe --tags --always --dirty)
  ask_git(seconds log -1 --no-show-signature --format=%ct)
  # A rebase gives many commits the same second.
  ask_git(earlier rev-list --count --skip=1 --max-age=${seconds} HEAD)
endif()
if(NOT commit MATCHES "^[A-Za-z0-9._/+-]+$")
  set(commit unknown)
endif()

file(STRINGS "${SOURCE_DIR}/CMakeLists.txt" project REGEX "^project\\(")
string(REGEX MATCH "([0-9]+\\.[0-9]+)\\.[0-9]+" version "${project}")
set(series ${CMAKE_MATCH_1})
if(seconds MATCHES "^[0-9]+$")
  set(ENV{SOURCE_DATE_EPOCH} ${seconds})
  string(TIMESTAMP version "${series}.%Y%m%d.%H%M%S" UTC)
  if(earlier GREATER 0)
    string(APPEND version .${earlier})
  endif()
endif()

file(CONFIGURE OUTPUT "${OUTPUT}" @ONLY CONTENT
  "const char pintle_commit[] = \"@commit@\";\nconst char pintle_version[] = \"@version@\";\n")
get_filename_component(folder "${OUTPUT}" DIRECTORY)
file(WRITE "${folder}/version" "${version}")
