#!/bin/sh
# Builds services/operator/Dockerfile without a container engine or an image registry, for image.test.ts.
# Needs root, buildah, debootstrap, and Debian's and npm's packages. The base is Debian with this machine's Node, in place of node:26-slim.
set -eu
cd "$(dirname "$0")/../../.."
cache="${XDG_CACHE_HOME:-$HOME/.cache}/effectmq-peers/image"
buildah="buildah --root $cache/storage --runroot $cache/run --storage-driver vfs"
export BUILDAH_ISOLATION=chroot

if ! $buildah inspect --type image effectmq-base >/dev/null 2>&1; then
  root="$cache/base"
  rm -rf "$root"
  mkdir -p "$root"
  debootstrap --variant=minbase --include=libatomic1 bookworm "$root"
  rm -f "$root"/var/cache/apt/archives/*.deb
  node=$(readlink -f "$(command -v node)")
  mkdir -p "$root/usr/local/lib/node_modules"
  cp "$node" "$root/usr/local/bin/node"
  cp -r "$(dirname "$node")/../lib/node_modules/npm" "$root/usr/local/lib/node_modules/"
  for name in npm npx; do ln -s "../lib/node_modules/npm/bin/$name-cli.js" "$root/usr/local/bin/$name"; done
  # npm trusts whom this machine trusts.
  cp /etc/ssl/certs/ca-certificates.crt "$root/etc/authorities.crt"
  container=$($buildah from scratch)
  $buildah add --quiet "$container" "$root" /
  $buildah config --env PATH=/usr/local/bin:/usr/sbin:/usr/bin --env NODE_EXTRA_CA_CERTS=/etc/authorities.crt "$container"
  $buildah commit --quiet --rm "$container" effectmq-base
  rm -rf "$root"
fi

$buildah build --pull-never --build-arg BASE=localhost/effectmq-base -f services/operator/Dockerfile -t effectmq .
