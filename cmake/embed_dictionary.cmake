# Writes the bytes of INPUT to OUTPUT, as the slice NAME of engine/compress.h.
file(SIZE ${INPUT} size)
file(READ ${INPUT} hex HEX)
string(REGEX REPLACE "(..)" "0x\\1," bytes "${hex}")
file(WRITE ${OUTPUT} "#include \"engine/compress.h\"\n\n"
  "const struct slice ${NAME} = {(const uint8_t[]){${bytes}}, ${size}};\n")
