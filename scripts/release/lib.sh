# shellcheck shell=bash
# The parts of a release. Sourced in the root of the repository, by run.sh and by ../packages/run.sh.

GO=${GO:-go}
version=$(sed -n 's/^const Version = "\(.*\)"$/\1/p' internal/dfs/version.go)
# Every time in a release is that of the commit, and every order that of C, so that two builds are equal.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export SOURCE_DATE_EPOCH LC_ALL=C TZ=UTC
umask 022

# dependencies BINARY prints each module of others that is linked into it, with its version and its directory.
dependencies() {
  local home=. modules
  [[ ${1##*/} != dfs-csi-* ]] || home=packaging/csi
  mapfile -t modules < <("$GO" version -m "$1" | awk '$1 == "dep" && $2 != "github.com/dfs-go/dfs-go" { print $2 }')
  "$GO" -C "$home" list -m -f '{{.Path}}@{{.Version}} {{.Dir}}' "${modules[@]}"
}

# licenses BINARY... prints our license, and those of all that is linked into the binaries.
licenses() {
  local module dir file
  cat LICENSE
  printf '\n\n==== The Go standard library\n\n'
  cat "$("$GO" env GOROOT)/LICENSE"
  for file; do dependencies "$file"; done | sort -u | while read -r module dir; do
    printf '\n\n==== %s\n' "$module"
    find "$dir" -maxdepth 1 -type f \( -iname '*licen[sc]e*' ! -name '*.go' -o -iname 'copying*' -o -iname 'notice*' \) | sort | while read -r file; do
      echo
      cat "$file"
    done
  done
}

# sbom BINARY prints in CycloneDX what the Go toolchain has recorded in a binary.
sbom() {
  local sum
  sum=$(sha256sum "$1")
  "$GO" version -m -json "$1" |
    jq -f scripts/release/sbom.jq --arg name "${1##*/}" --arg version "$version" --arg sha256 "${sum%% *}" --argjson time "$SOURCE_DATE_EPOCH"
}

# manual DIR copies docs/ into DIR, and with it the files elsewhere that its pages link to. They keep their
# paths, and are not compressed, so that the links work, and so do the paths that messages print.
manual() {
  local linked
  mapfile -t linked < <(
    grep -roE --include '*.md' '\]\(\.\./[^)#]+' docs | sed 's|[^/]*:\](||' |
      xargs realpath -ms --relative-to . | grep -v '^docs/' | sort -u
  )
  cp -r --parents --no-preserve=mode docs "${linked[@]}" "$1"
}

# package_version prints the version of the Debian package. A program contains the standard library of the Go
# that builds it, and GOTOOLCHAIN=local ignores the toolchain of go.mod. So a package from an older Go names
# that after a tilde, which makes dpkg prefer the package that has the security fixes.
package_version() {
  local patched found
  patched=$(sed -n 's/^toolchain //p' go.mod)
  found=$("$GO" env GOVERSION)
  found=${found%%[ r-]*} # without a suffix such as rc1 or -X:nodwarf5
  if printf '%s\n' "$patched" "$found" | sort -VC; then
    echo "$version"
  else
    echo "$version~$found"
  fi
}

# deb DIST ARCH DFS makes the Debian package of DIST/dfs-linux-ARCH and DIST/LICENSES.txt.
# DFS runs on this machine, and writes the manual pages and the completions.
deb() (
  local dist=$1 arch=$2 dfs=$3 root doc maintainer packaged
  packaged=$(package_version)
  root=$(mktemp -d)
  trap 'rm -rf "$root"' EXIT
  doc=$root/usr/share/doc/dfs-go
  install -D "$dist/dfs-linux-$arch" "$root/usr/bin/dfs"
  install -D packaging/mount.dfs "$root/sbin/mount.dfs"
  install -D -m 644 packaging/mount.dfs.8 "$root/usr/share/man/man8/mount.dfs.8"
  install -D -m 644 -t "$root/lib/systemd/system" packaging/systemd/*.service
  install -D -m 644 -t "$root/etc/dfs" packaging/etc/*.yaml
  install -D -m 644 packaging/debian/lintian-overrides "$root/usr/share/lintian/overrides/dfs-go"
  install -D -m 644 "$dist/LICENSES.txt" "$doc/copyright"
  manual "$doc"
  maintainer=$(sed -n 's/^Maintainer: //p' packaging/debian/control)
  printf 'dfs-go (%s) stable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n' "$packaged" "$maintainer" "$(date -R -d "@$SOURCE_DATE_EPOCH")" >"$doc/changelog"

  # Without the environment, whose variables would show as defaults.
  env -i SOURCE_DATE_EPOCH="$SOURCE_DATE_EPOCH" TZ=UTC "$dfs" man "$root/usr/share/man/man1"
  "$dfs" completion bash | install -D -m 644 /dev/stdin "$root/usr/share/bash-completion/completions/dfs"
  "$dfs" completion zsh | install -D -m 644 /dev/stdin "$root/usr/share/zsh/vendor-completions/_dfs"
  "$dfs" completion fish | install -D -m 644 /dev/stdin "$root/usr/share/fish/vendor_completions.d/dfs.fish"
  gzip -9n "$root"/usr/share/man/man[18]/* "$doc/changelog"

  local size # in KiB, and not by du, which depends on the file system
  size=$(find "$root" -type f -printf '%s\n' | awk '{ sum += int(($1 + 1023) / 1024) } END { print sum }')
  install -D -t "$root/DEBIAN" packaging/debian/{postinst,prerm,postrm}
  sed "s/@VERSION@/$packaged/; s/@ARCH@/$arch/; s/@SIZE@/$size/" packaging/debian/control >"$root/DEBIAN/control"
  (cd "$root" && printf '/%s\n' etc/dfs/* >DEBIAN/conffiles && find lib sbin usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
  chmod 755 "$root"
  find "$root" -exec touch -d "@$SOURCE_DATE_EPOCH" {} +
  dpkg-deb --root-owner-group -Zgzip -z"${COMPRESSION:-9}" --build "$root" "$dist/dfs-go_${version}_$arch.deb" >/dev/null
)
