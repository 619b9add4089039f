/* shell_word.c - see shell_word.h. */
#include "base/shell_word.h"

#include "base/text.h"

#define SHELL_LETTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-./+:@"

const char *shell_word(struct arena *a, const char *text)
{
    if (text[0] != '\0' && text[strspn(text, SHELL_LETTERS)] == '\0') {
        return text;
    }
    struct bytes word = {0};
    for (const char *c = text; *c != '\0'; c++) {
        bytes_printf(&word, *c == '\'' ? "'\\%c'" : "%c", *c);
    }
    return str_printf(a, "'%s'", str_take_bytes(a, &word));
}
