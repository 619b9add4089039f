# Clang's counters, for tools/coverage. They live in a file that all processes of a program map,
# so a process counts however it ends, even by SIGKILL.
set(counters -fprofile-instr-generate=${CMAKE_BINARY_DIR}/counts/%c%m.profraw)
add_compile_options(${counters} -fcoverage-mapping "SHELL:-mllvm -runtime-counter-relocation")
add_link_options(${counters})

# Many counts are differences of two counters, so a lost update would look like a branch taken.
add_compile_options(-fprofile-update=atomic)

# Clang tells static functions apart by their file's name, which by default lacks the folder.
string(APPEND CMAKE_C_COMPILE_OBJECT " -Xclang -main-file-name -Xclang <SOURCE>")
