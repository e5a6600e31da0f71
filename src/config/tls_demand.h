/* SPDX-License-Identifier: Apache-2.0 */
#ifndef QUIPU_CONFIG_TLS_DEMAND_H
#define QUIPU_CONFIG_TLS_DEMAND_H

/* Which certificate the other side has to have, from an authority of our keys. */
enum tls_demand {
    TLS_DEMANDS_NOTHING,
    TLS_DEMANDS_TRUTH, /* none, or a good one */
    TLS_DEMANDS_ONE,
};

#endif
