/* SPDX-License-Identifier: Apache-2.0 */
/* meters: the routes under /v1/meters, and /v1/records. */
#ifndef QUIPU_HTTP_ROUTES_METERS_H
#define QUIPU_HTTP_ROUTES_METERS_H

#include "http/exchange.h"

handler route_record, route_records;                            /* records.c */
handler route_meter_get, route_meter_delete, route_list_meters; /* meters.c */

#endif
