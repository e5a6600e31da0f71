/* SPDX-License-Identifier: Apache-2.0 */
/* null_storage: the backend for `--data-dir none`. Writes succeed but are discarded and the directory is always empty,
 * so the journal works unchanged and starts empty every time. */
#ifndef QUIPU_JOURNAL_NULL_STORAGE_H
#define QUIPU_JOURNAL_NULL_STORAGE_H

#include "journal/storage.h"

struct storage null_storage(void);

#endif
