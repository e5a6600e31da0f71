#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# images.sh OLD_PROGRAM [PROGRAM]: builds the images of the Kubernetes test into build/kubernetes/images, without a
# registry. quipu:old holds OLD_PROGRAM. quipu:new is built from the Containerfile, or holds PROGRAM if that is given.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/../.."
work=$PWD/build/kubernetes recipe=packaging/containers/Containerfile
base=$(sed -n 's/^FROM \(debian:[^ ]*\)$/\1/p' $recipe)
export BUILDAH_ISOLATION=chroot PATH=$PATH:/usr/sbin
mkdir -p "$work/images"

buildah() { command buildah --root "$work/storage" --runroot "$work/run" "$@"; }

# build NAME ARGUMENT...
build() {
    buildah bud --pull-never --layers --tag "localhost/$1" "${@:2}"
    rm -f "$work/images/${1/:/-}.tar"
    buildah push --quiet "localhost/$1" "docker-archive:$work/images/${1/:/-}.tar:localhost/$1"
}

# Stands in for Debian's official image, which is made the same way.
build_base() {
    ! buildah inspect --type image "localhost/$base" >/dev/null 2>&1 || return 0
    rm -rf "${work:?}/base"
    debootstrap --variant=minbase trixie "$work/base"
    rm -rf "$work"/base/var/{cache/apt,lib/apt/lists}/* "$work"/base/usr/share/{doc,locale,man}/*
    echo force-unsafe-io >"$work/base/etc/dpkg/dpkg.cfg.d/unsafe-io"
    buildah bud --tag "localhost/$base" --file - "$work/base" <<<$'FROM scratch\nCOPY . /'
    rm -rf "${work:?}/base"
}

# wrap NAME PROGRAM: an image with the Containerfile's settings, and a program and libraries from this machine.
wrap() {
    rm -rf "$work/context"
    install -D -s "$2" "$work/context/bin/quipu"
    ldd "$2" | awk '$3 ~ /^\// && $1 !~ /^lib[cm]\.so/ { print $3 }' | xargs install -D -t "$work/context/lib"
    build "$1" --file - "$work/context" <<END
FROM $base
COPY . /usr/local/
RUN ldconfig
$(sed -n '/^ENV /,$p' $recipe)
END
}

build_base
build pause:test --file - "$work/images" <<<"FROM $base"$'\nENTRYPOINT ["sleep", "infinity"]'
wrap quipu:old "$1"
if [ $# -gt 1 ]; then wrap quipu:new "$2"; else build quipu:new --file $recipe .; fi
