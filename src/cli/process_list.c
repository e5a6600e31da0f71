/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/process_list.h"

/* Masks what follows the marker in `word`, at the same place in `shown`. */
static void mask_after(const char *word, const char *marker, char *shown)
{
    const char *found = strcasestr(word, marker);
    if (!found) return;
    const char *secret = found + strlen(marker);
    memset(shown + (secret - word), '*', strlen(secret));
}

/* The user's name is masked too, because Redis takes it for the password if there is no colon. */
static void mask(const char *word, char *shown)
{
    const char *scheme_end = strstr(word, "://"), *at_sign = scheme_end ? strrchr(scheme_end, '@') : NULL;
    if (at_sign) memset(shown + (scheme_end + 3 - word), '*', (size_t)(at_sign - scheme_end - 3));
    if (scheme_end) mask_after(word, "?", shown);
    mask_after(word, "password=", shown);
    mask_after(word, "pwd=", shown);
}

enum err process_list_hide_passwords(int argc, char **argv)
{
    static struct buffer copies;
    for (int i = 1; i < argc; i++) buffer_bytes(&copies, bytes_of(argv[i], strlen(argv[i]) + 1));
    if (copies.failed) return ERR_NOMEM;
    char *copy = (char *)copies.ptr;
    for (int i = 1; i < argc; i++) {
        mask(copy, argv[i]);
        argv[i] = copy;
        copy += strlen(copy) + 1;
    }
    return ERR_OK;
}
