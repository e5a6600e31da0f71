/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/state.h"

#include "base/alloc.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

void name_of(const char *prefix, uint64_t number, char ret_name[STORAGE_NAME_MAX])
{
    int len = snprintf(ret_name, STORAGE_NAME_MAX, "%s%016" PRIx64, prefix, number);
    REQUIRE(len > 0 && len < STORAGE_NAME_MAX);
}

bool name_number(const char *name, const char *prefix, uint64_t *ret_number)
{
    size_t len = strlen(prefix);
    if (strncmp(name, prefix, len) != 0 || strlen(name) != len + 16) return false;
    if (strspn(name + len, "0123456789abcdef") != 16) return false;
    *ret_number = strtoull(name + len, NULL, 16);
    return true;
}

enum err storage_remove_if_present(const struct storage *storage, const char *name)
{
    const enum err err = storage->ops->remove(storage->disk, name);
    return err == ERR_NOT_FOUND ? ERR_OK : err;
}

enum err storage_recreate(const struct storage *storage, const char *name, uint64_t reserve,
                          struct storage_file **ret_file)
{
    const enum err err = storage_remove_if_present(storage, name);
    return err == ERR_OK ? storage->ops->create(storage->disk, name, reserve, ret_file) : err;
}

enum err storage_rename_to(const struct storage *storage, const char *from, const char *prefix, uint64_t number)
{
    char to[STORAGE_NAME_MAX];
    name_of(prefix, number, to);
    return storage->ops->rename(storage->disk, from, to);
}

void storage_discard(const struct storage *storage, const char *name)
{
    enum err err = storage->ops->remove(storage->disk, name);
    (void)err; /* the caller reports the earlier failure */
}

enum err journal_reserve_info(struct journal *j, uint32_t more)
{
    return mem_reserve(&j->segments, &j->segments_cap, j->segments_count + more, sizeof *j->segments);
}
