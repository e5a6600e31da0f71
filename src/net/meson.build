# SPDX-License-Identifier: Apache-2.0
net_sources = files(
  'beacon.c',
  'discovery.c',
  'links.c',
  'links_dial.c',
  'links_io.c',
  'listener.c',
  'names.c',
  'sniff.c',
  'tls.c',
  'tls_context.c',
  'tls_keys.c',
)
