#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# write-users.sh SECRET_DIR USERS_FILE: hashes the Secret's passwords, which Helm cannot do.
set -eu
cd "$1"
users=$2
if [ -e users ]; then cat users && echo; fi >"$users"

add() {  # NAME ROLE PASSWORD
    if grep -q "^[[:blank:]]*$1[[:blank:]]" "$users"; then return; fi
    hash=$(printf '%s\n' "$3" | quipu hash-password)
    printf '%s %s * %s\n' "$1" "$2" "$hash" >>"$users"
}
add_token() {  # FILE ROLE
    [ -e "$1" ] || return 0
    token=$(cat "$1")
    case $token in
    ?*.?*) add "${token%.*}" "$2" "${token##*.}" ;;
    *) echo "$1 in the Secret must have the form USER.PASSWORD" >&2 && exit 1 ;;
    esac
}
if [ -e password ]; then add default writer "$(cat password)"; fi
add_token admin-token admin
add_token metrics-token reader
