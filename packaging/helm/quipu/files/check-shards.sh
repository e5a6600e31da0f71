#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# check-shards.sh INSTALLED SHARDS_FILE: refuses a changed number of shards, which Helm cannot detect when it only
# renders manifests. Without this check, empty pods would join the Service and count from zero.
set -eu
wanted=1
if [ -e "$2" ]; then wanted=$(grep -c . "$2"); fi
if [ "$wanted" != "$1" ]; then
    echo "shards cannot change from $1 to $wanted, so this pod does not start. Set shards back to $1, and delete the" \
        "StatefulSets and claims that the change added. To reshard, install a release with another name, and copy" \
        "the data with quipu import." >&2
    exit 1
fi
