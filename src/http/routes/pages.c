/* SPDX-License-Identifier: Apache-2.0 */
#include "http/routes/pages.h"

#include "http/exchange.h"

void openapi_get(struct exchange *x)
{
    buffer_bytes(&x->answer->body, page_openapi);
}

void dashboard_get(struct exchange *x)
{
    struct answer *a = x->answer;
    a->page = &page_dashboard;
    a->media = "text/html; charset=utf-8";
    if (request_has_tag(x->request, page_dashboard.tag))
        a->status = 304;
    else
        buffer_bytes(&a->body, page_dashboard.body);
}
