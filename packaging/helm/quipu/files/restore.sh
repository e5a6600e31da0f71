#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# restore.sh FILE DIR [SLOTS]: restores a backup once, although the pod may restart. It never overwrites data.
set -eu
record=$2/source-backup
if [ -e "$record" ] && [ "$(cat "$record")" = "$1" ]; then
    echo "$1 was already restored to this volume; to restore it again, delete the claim"
    exit
fi
quipu restore "$@"
echo "$1" >"$record"
sync "$record" "$2"
