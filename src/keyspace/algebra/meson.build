# SPDX-License-Identifier: Apache-2.0
keyspace_sources += files('algebra.c', 'member_table.c', 'replacement.c')
