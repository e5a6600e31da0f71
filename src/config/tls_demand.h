/* SPDX-License-Identifier: Apache-2.0 */
#ifndef QUIPU_CONFIG_TLS_DEMAND_H
#define QUIPU_CONFIG_TLS_DEMAND_H

/* Whether the other side must present a certificate issued by a configured CA. In the order of --tls-client-auth. */
enum tls_demand {
    TLS_VERIFY_NONE,
    TLS_VERIFY_OPTIONAL, /* verified if presented */
    TLS_VERIFY_REQUIRED,
};

#endif
