/* SPDX-License-Identifier: Apache-2.0 */
/* boot_id: a number that stays the same for as long as written data cannot have been lost (node_set_boot_id).
 *
 * It combines the kernel's boot ID with a random number in the file `boot`. A process that meets a disk error removes
 * that file, because the kernel may have dropped the pages that it could not write. The file needs no sync: losing it
 * only changes the result. */
#ifndef QUIPU_SERVER_DISK_BOOT_ID_H
#define QUIPU_SERVER_DISK_BOOT_ID_H

#include <stdint.h>

/* Creates the file if it is missing. 0 if the number cannot be determined. */
uint64_t boot_id_read(int directory);
/* Makes the next boot_id_read return another number. Returns 0 or an errno. */
int boot_id_invalidate(int directory);

#endif
