# The units that `pintle-kube up` writes, as rows of a C array. A change configures the build again.

block()
  foreach(name pintle-kube-host.service pintle-kube-runtime.service)
    set(path ${PROJECT_SOURCE_DIR}/tools/systemd/${name})
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
    file(READ ${path} text)
    string(REGEX REPLACE "[\\\"?]" "\\\\\\0" text "${text}")
    string(REPLACE "\n" "\\n\"\n\"" text "${text}")
    string(APPEND rows "{\"${name}\",\n\"${text}\"},\n")
  endforeach()
  file(CONFIGURE OUTPUT kube/cluster/system/units.inc CONTENT "@rows@" @ONLY)
endblock()
