# Run by cpack: the programs lose their tables of lines, but keep the names that a crash report shows.
file(GLOB programs ${CPACK_TEMPORARY_DIRECTORY}/*/usr/bin/pintle*)
execute_process(COMMAND ${CPACK_PINTLE_STRIP} --strip-debug ${programs} COMMAND_ERROR_IS_FATAL ANY)
