#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# back-up.sh DIR NAME KEEP: saves DIR/NAME-TIME.tar, then deletes all but the newest KEEP of these files.
set -eu
cd "$1"
quipu backup "$2-$(date -u +%Y%m%dT%H%M%SZ).tar"
printf '%s\n' "$2"-????????T??????Z.tar | head -n "-$3" | xargs -r rm -v
