# shellcheck shell=bash
# What the tests of packages share. run.sh exports work, a directory that it removes, and dist.

step() { printf -- '-- %s: %s (%ss)\n' "${0##*/}" "$*" "$SECONDS"; }

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# can WHAT NEED... tells whether all programs are there, and "root"; if not, it says that WHAT is skipped.
can() {
  local what=$1 need
  for need in "${@:2}"; do
    if [[ $need == root ]]; then ((EUID == 0)) && continue; else command -v "$need" >/dev/null && continue; fi
    echo "SKIPPED: $what needs $need"
    return 1
  done
}

# await COMMAND... tries until it succeeds, for three minutes or $patience seconds.
await() {
  local deadline=$((SECONDS + ${patience:-180})) said
  until said=$("$@" 2>&1); do
    ((SECONDS < deadline)) || fail "waited in vain for: $*: $said"
    sleep "${pause:-0.5}"
  done
}

# block PAGE WORDS prints the block of code that has the words.
block() {
  awk -v words="$2" '
    /^ *```/ { if (inside && index(text, words)) { printf "%s", text; found = 1 }; inside = !inside; text = ""; indent = index($0, "`"); next }
    inside { text = text substr($0, indent) "\n" }
    END { exit !found }' "$1" || fail "$1 has no block with: $2"
}

# build_static MODULE PACKAGE FILE links a program without libraries, from Go's ordinary cache.
build_static() {
  local flags='-s -w' said
  [[ $("$GO" env CGO_ENABLED) == 0 ]] || flags+=' -linkmode external -extldflags -static'
  # The linker warns of names that a static glibc cannot look up; Go looks them up itself.
  said=$("$GO" -C "$1" build -ldflags "$flags" -o "$3" "$2" 2>&1) || fail "$said"
}

# isolate runs this script again where its mounts, its network and its processes end with it.
isolate() {
  (($$ == 1)) || exec unshare --mount --net --uts --pid --fork --kill-child --mount-proc "$0"
  mount -t tmpfs run /run
  ip link set lo up
}

# make_root DIR mounts the root of a container that boots systemd: an overlay of this machine's root,
# whose changes stay in DIR.upper. DIR must be in /run, and it comes after isolate.
make_root() {
  local root=$1 slow
  mkdir -p "$root"{,.upper,.scratch}
  mount -t overlay overlay -o "lowerdir=/,upperdir=$root.upper,workdir=$root.scratch" "$root"
  # What images for Docker have, to start no service and to unpack no manual; and what would stand in for the package.
  rm -f "$root"/usr/sbin/policy-rc.d "$root"/etc/dpkg/dpkg.cfg.d/* "$root"/usr/local/bin/dfs "$root"/etc/fstab "$root"/root/.config/dfs/config.yaml
  rm -rf "$root"/etc/systemd/system/*
  for slow in ldconfig systemd-journal-catalog-update systemd-hwdb-update systemd-firstboot systemd-binfmt systemd-tmpfiles-setup; do
    ln -s /dev/null "$root/etc/systemd/system/$slow.service"
  done
  : >"$root/var/lib/dpkg/triggers/File" # no index of manuals is to be made
}

# make_cgroup prints the directory of a new control group, which the caller must remove. It comes after isolate.
make_cgroup() {
  local group
  mount -t cgroup2 cgroup /sys/fs/cgroup
  group=$(mktemp -d "/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/dfs-packages.XXXXXX")
  chmod 755 "$group"
  echo "$group"
}

# build_image mounts the root of the image at $image, and sets user and entrypoint. It comes after isolate.
# shellcheck disable=SC2034,SC2154 # for the caller; run.sh exports them
build_image() {
  local buildah=(buildah --root "$work/storage" --runroot /run/storage --storage-driver vfs) container
  image=$work/image
  mkdir -p "$work/context/"{dist,packaging} "$image"
  cp -r .dockerignore "$work/context"
  cp -r packaging/container "$work/context/packaging"
  cp "$dfs" "$csi" "$dist/LICENSES.txt" "$work/context/dist"
  # On scratch, which needs no registry and has less than the usual base.
  "${buildah[@]}" build --quiet --isolation chroot --build-arg BASE=scratch --build-arg TARGETARCH="${dfs##*-}" \
    -f packaging/container/Dockerfile -t dfs-go "$work/context" >/dev/null
  container=$("${buildah[@]}" from --pull-never dfs-go)
  mount --bind "$("${buildah[@]}" mount "$container")" "$image"
  read -r user entrypoint < <("${buildah[@]}" inspect --type image dfs-go | jq -r '.OCIv1.config | "\(.User) \(.Entrypoint[0])"')
}
