# SPDX-License-Identifier: Apache-2.0
scale_sources = files(
  'mesh.c',
  'mesh_alloc.c',
  'stub.c',
  'probe.c',
  'scale.c',
)
