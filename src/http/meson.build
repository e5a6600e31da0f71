# SPDX-License-Identifier: Apache-2.0
http_sources = files(
  'answer.c',
  'client_key.c',
  'credentials.c',
  'exchange.c',
  'grammar.c',
  'header_cache.c',
  'idempotency_key.c',
  'json.c',
  'key_json.c',
  'ledger_json.c',
  'limit_json.c',
  'precondition.c',
  'query.c',
  'redis_call.c',
  'redis_error.c',
  'request.c',
  'response_counts.c',
  'router.c',
  'session.c',
  'site.c',
)
subdir('routes')
