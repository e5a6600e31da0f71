/* SPDX-License-Identifier: Apache-2.0 */
#include "journal/null_storage.h"

struct storage_file {
    uint8_t unused;
};

static struct storage_file null_file; /* shared by all files; never accessed */

static enum err null_list(void *disk, storage_name_visitor *visitor, void *context)
{
    (void)disk, (void)visitor, (void)context;
    return ERR_OK;
}

static enum err null_create(void *disk, const char *name, uint64_t reserve, struct storage_file **ret_file)
{
    (void)disk, (void)name, (void)reserve;
    *ret_file = &null_file;
    return ERR_OK;
}

static enum err null_open(void *disk, const char *name, struct storage_file **ret_file, uint64_t *ret_bytes)
{
    (void)disk, (void)name, (void)ret_file, (void)ret_bytes;
    return ERR_NOT_FOUND;
}

static enum err null_read(struct storage_file *file, uint64_t offset, uint8_t *into, uint64_t len)
{
    (void)file, (void)offset, (void)into;
    return len == 0 ? ERR_OK : ERR_IO;
}

enum err null_write(struct storage_file *file, uint64_t offset, struct bytes bytes)
{
    (void)file, (void)offset, (void)bytes;
    return ERR_OK;
}

enum err null_sync(struct storage_file *file)
{
    (void)file;
    return ERR_OK;
}

static void null_close(struct storage_file *file)
{
    (void)file;
}

enum err null_rename(void *disk, const char *from, const char *to)
{
    (void)disk, (void)from, (void)to;
    return ERR_OK;
}

enum err null_remove(void *disk, const char *name)
{
    (void)disk, (void)name;
    return ERR_OK;
}

struct storage null_storage(void)
{
    static const struct storage_ops ops = {
        .list = null_list,
        .create = null_create,
        .open = null_open,
        .read = null_read,
        .write = null_write,
        .sync = null_sync,
        .close = null_close,
        .rename = null_rename,
        .remove = null_remove,
    };
    return (struct storage){ .ops = &ops };
}
