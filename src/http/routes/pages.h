/* SPDX-License-Identifier: Apache-2.0 */
/* pages: files that are served as they are. src/meson.build makes them part of the program. */
#ifndef QUIPU_HTTP_PAGES_H
#define QUIPU_HTTP_PAGES_H

#include "base/bytes.h"

extern const struct bytes page_openapi; /* openapi.json */

/* A page for people, with its script and its style in it. */
struct page {
    struct bytes body;
    const char *tag;    /* its entity tag, quotes included: other bytes have another one */
    const char *policy; /* Content-Security-Policy: that script and that style by their hashes, and nothing else */
};
extern const struct page page_dashboard; /* dashboard.html, which ./dev web makes of web/ */

#endif
