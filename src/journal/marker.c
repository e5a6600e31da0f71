/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/marker.h"

enum err marker_update(struct journal *j)
{
    const uint64_t number = journal_active(j)->number;
    if (j->marker == number) return ERR_OK;
    char from[STORAGE_NAME_MAX], to[STORAGE_NAME_MAX];
    name_of(NAME_MARKER, j->marker, from);
    name_of(NAME_MARKER, number, to);
    enum err err = j->marker > 0 ? j->storage.ops->rename(j->storage.disk, from, to) : ERR_NOT_FOUND;
    if (err == ERR_NOT_FOUND) {
        struct storage_file *file = NULL;
        err = j->storage.ops->create(j->storage.disk, to, 0, &file);
        j->storage.ops->close(file);
    }
    if (err == ERR_OK) j->marker = number;
    return err == ERR_FULL || err == ERR_NOMEM ? ERR_OK : err;
}
