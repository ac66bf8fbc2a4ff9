# shellcheck shell=bash
# The images of the node. No registry can be reached, so they get the names that the charts and the manual use.
# shellcheck disable=SC2154 # run.sh exports them

builder() { buildah --root "$work/storage" --runroot /run/storage --storage-driver vfs "$@"; }

# save IMAGE NAME... leaves an archive for each name, which the node imports.
save() {
  local name
  for name in "${@:2}"; do
    builder push --quiet "$1" "docker-archive:$work/files/images/${name//[:\/]/-}.tar:$name"
  done
}

# pack DIR NAME COMMAND... makes an image of a directory. The command is its entrypoint, and may be empty.
pack() {
  local container
  container=$(builder from scratch)
  builder copy --quiet "$container" "$1" / >/dev/null
  builder config --env PATH=/bin --entrypoint "$(jq -cn '$ARGS.positional' --args -- "${@:3}")" "$container"
  save "$(builder commit --quiet --rm "$container")" "$2"
}

# add_program DIR NAME copies a program of this machine, with its libraries.
add_program() {
  local program
  program=$(command -v "$2")
  install -D "$program" "$1/bin/$2"
  { ldd "$program" 2>/dev/null || true; } | { grep -o '/[^ ]*' || true; } | xargs -r cp --parents -L -t "$1"
}

make_images() {
  local tools=$work/tools sidecars=$work/sidecars role
  mkdir -p "$work/files/images"
  build_image
  save dfs-go "registry.example.com/dfs-go:"{"$version",next}

  add_program "$tools" busybox
  chroot "$tools" /bin/busybox --install -s /bin
  pack "$tools" localhost/pause:1 sh -c 'trap exit TERM; sleep 9999999 & wait'
  add_program "$tools" sqlite3
  add_program "$tools" install # the real image has it, but Debian's busybox does not
  pack "$tools" docker.io/library/busybox:1.37

  install -D "$dist/sidecar" "$sidecars/bin/sidecar"
  for role in provisioner resizer registrar; do
    pack "$sidecars" "$(sed -n "s/^  $role: //p" packaging/csi/helm/values.yaml)" sidecar "$role"
  done
}

# import_images ROOT has the node's own containerd unpack them, on this machine's processor.
import_images() {
  mkdir -p "$work/containerd" "$1/var/lib/containerd"
  mount --bind "$work/containerd" "$1/var/lib/containerd" # overlays cannot lie on an overlay
  # shellcheck disable=SC2016 # for the inner shell
  unshare --mount --pid --fork --mount-proc="$1/proc" sh -ec 'mount --rbind /dev "$0/dev"; mount -t tmpfs run "$0/run"; exec chroot "$0" "$@"' "$1" bash -ec '
    printf "version = 2\ndisabled_plugins = [\"io.containerd.grpc.v1.cri\"]\n" >/run/containerd.toml
    containerd --config /run/containerd.toml --log-level fatal &
    for archive in /root/images/*; do ctr --connect-timeout 2m -n k8s.io images import "$archive" >/dev/null; done
    kill $!
    wait
    rm -r /root/images'
}
