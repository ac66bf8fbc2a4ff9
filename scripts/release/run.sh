#!/usr/bin/env bash
# Makes a release in dist/: run.sh OS/ARCH...
# The same commit and the same version of Go give the same bytes. See docs/install.md.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/release/lib.sh
. scripts/release/lib.sh

for tool in jq dpkg-deb; do
  command -v "$tool" >/dev/null || { echo "a release needs $tool: install it" >&2; exit 1; }
done

# build OS ARCH COMMAND FILE, whatever the environment of Go says.
build() {
  CGO_ENABLED=0 GOOS=$1 GOARCH=$2 GOAMD64=v1 GOARM64=v8.0 GOFLAGS=-mod=readonly \
    "$GO" build -trimpath -buildvcs=auto -ldflags '-s -w' -o "$4" "./cmd/$3"
}

rm -rf dist
mkdir dist
binaries=()
for target; do
  echo "building for $target"
  command=client # the daemons and the mount are for Linux
  [[ $target != linux/* ]] || command=dfs
  binary=dist/$command-${target/\//-}
  build "${target%/*}" "${target#*/}" "$command" "$binary"
  sbom "$binary" >"$binary.cdx.json"
  binaries+=("$binary")
done
licenses "${binaries[@]}" >dist/LICENSES.txt

here=dist/dfs-$("$GO" env GOHOSTOS)-$("$GO" env GOHOSTARCH)
for target; do
  [[ $target == linux/* ]] || continue
  if [[ ! -x $here ]]; then
    here=bin/dfs
    "$GO" build -o "$here" ./cmd/dfs
  fi
  deb dist "${target#*/}" "$here"
done

sums=$(cd dist && sha256sum -- *)
echo "$sums" | tee dist/SHA256SUMS
