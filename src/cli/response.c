/* SPDX-License-Identifier: Apache-2.0 */
#include "cli/response.h"

static int on_headers_complete(llhttp_t *parser)
{
    struct response *r = parser->data;
    r->in_body = true;
    const bool has_length = parser->status_code == 200 && (parser->flags & F_CONTENT_LENGTH);
    if (has_length && r->part_bytes) *r->part_bytes = parser->content_length;
    return 0;
}

static int on_body(llhttp_t *parser, const char *at, size_t len)
{
    struct response *r = parser->data;
    if (r->part && parser->status_code == 200) {
        if (r->part(r->context, bytes_of(at, len))) return 0;
        r->status = 200;
        r->complete = true;
        return -1;
    }
    r->too_long = len > RESPONSE_BODY_BYTES_MAX - r->body.len;
    if (r->too_long) return -1;
    buffer_bytes(&r->body, bytes_of(at, len));
    return r->body.failed ? -1 : 0;
}

static int on_message_complete(llhttp_t *parser)
{
    struct response *r = parser->data;
    if (parser->status_code / 100 == 1) { /* an interim response; the final one follows */
        r->in_body = false;
        return 0;
    }
    r->status = parser->status_code;
    r->keeps_alive = llhttp_should_keep_alive(parser) != 0;
    r->complete = true;
    return HPE_PAUSED;
}

void response_init(struct response *r, response_part *part, void *context, uint64_t *part_bytes)
{
    static const llhttp_settings_t settings = { .on_headers_complete = on_headers_complete,
                                                .on_body = on_body,
                                                .on_message_complete = on_message_complete };
    *r = (struct response){ .part = part, .context = context, .part_bytes = part_bytes };
    llhttp_init(&r->parser, HTTP_RESPONSE, &settings);
    r->parser.data = r;
}

enum err response_take(struct response *r, struct bytes received)
{
    if (!r->in_body) r->header_bytes += received.len;
    const llhttp_errno_t err = llhttp_execute(&r->parser, (const char *)received.ptr, received.len);
    if (r->complete) return ERR_OK;
    if (r->body.failed) return ERR_NOMEM;
    if (r->too_long) return ERR_TOO_LONG;
    if (err != HPE_OK) return ERR_INVALID;
    return !r->in_body && r->header_bytes > RESPONSE_HEADER_BYTES_MAX ? ERR_TOO_LONG : ERR_OK;
}

const char *response_fault(const struct response *r)
{
    const char *reason = llhttp_get_error_reason(&r->parser);
    return reason && reason[0] ? reason : llhttp_errno_name(llhttp_get_errno(&r->parser));
}

void response_end(struct response *r)
{
    (void)llhttp_finish(&r->parser); /* on_message_complete sets `complete` if the response was whole */
}
