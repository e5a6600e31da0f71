/* SPDX-License-Identifier: Apache-2.0 */
/* pages: static files, which src/meson.build embeds in the program. */
#ifndef QUIPU_HTTP_ROUTES_PAGES_H
#define QUIPU_HTTP_ROUTES_PAGES_H

#include "base/bytes.h"

extern const struct bytes page_openapi; /* openapi.json */

/* An HTML page with its script and style inline. */
struct page {
    struct bytes body;
    const char *tag;    /* the entity tag, with quotes; changes with the content */
    const char *policy; /* Content-Security-Policy: allows only that script and style, by hash */
};
extern const struct page page_dashboard; /* dashboard.html, which ./dev web builds from web/ */

#endif
