/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/ledger/libpq.h"

#include <dlfcn.h>
#include <stddef.h>
#include <string.h>

static const struct {
    const char *name;
    size_t offset;
} symbols[] = {
#define X(result, name, parameters) { "PQ" #name, offsetof(struct libpq, name) },
    LIBPQ_FUNCTIONS(X)
#undef X
};

const struct libpq *libpq_load(const char **ret_reason)
{
    static struct libpq functions;
    static void *library; /* never unloaded */
    if (!library) library = dlopen("libpq.so.5", RTLD_NOW | RTLD_LOCAL);
    for (size_t i = 0; i < sizeof symbols / sizeof *symbols; i++) {
        void *address = library ? dlsym(library, symbols[i].name) : NULL;
        if (!address) {
            *ret_reason = dlerror();
            return NULL;
        }
        memcpy((char *)&functions + symbols[i].offset, (const void *)&address, sizeof address);
    }
    return &functions;
}
