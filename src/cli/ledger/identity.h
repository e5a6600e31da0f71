/* SPDX-License-Identifier: Apache-2.0 */
/* identity: the name under which the cluster knows a database, which a copy of the database does not share.
 *
 * The name is normally the database's location (struct instance) and the row `id` of quipu_ledger_state. But pg_upgrade
 * changes the location, so the row `identity` records the name, the location and a fingerprint of the storage. The
 * recorded name stays valid as long as either of the other two still matches. */
#ifndef QUIPU_CLI_LEDGER_IDENTITY_H
#define QUIPU_CLI_LEDGER_IDENTITY_H

#include "cli/ledger/database.h"

/* Runs at the start of each write transaction. The first call sets d->identity, and later ones fail if the connection
 * now leads to another database, as it can through a pooler.
 *
 * It always changes the row `identity`. A commit without a change would wait for neither the disk nor a standby, yet
 * the transaction may have seen rows of an earlier one that has not reached them. */
MUST_USE bool identity_confirm(struct database *d);

#endif
