#!/usr/bin/env bash
# Tests the CSI driver and both Helm charts under a real kubelet. The kubelet, containerd and all pods run in the
# emulated machine of ../guest; the control plane and a server run outside it. Nothing is installed on this machine.
#
# ONLY chooses among the steps of steps.sh. SYSTEM names a directory that keeps Debian from one run to the next.
# With KEEP=1 the node stays up after the steps, and the script prints how to run more of them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=scripts/release/lib.sh
. scripts/release/lib.sh
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
# shellcheck source=scripts/guest/machine.sh
. scripts/guest/machine.sh
can "the kubelet" root mmdebstrap qemu-system-x86_64 mkfs.ext4 ssh unshare ip curl jq openssl buildah busybox sqlite3 socat dnsmasq \
  etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl helm || exit 0
if [[ $("$GO" env GOHOSTARCH) != amd64 ]]; then
  echo "SKIPPED: the kubelet needs a machine with amd64"
  exit 0
fi

work=$(mktemp -d -p "${TMPDIR:-/var/tmp}" dfs-kubelet.XXXXXX)
trap 'wait; rm -rf --one-file-system "$work"' EXIT
chmod 755 "$work"
unset "${!DFS_@}"
system=${SYSTEM:-$work/system}
dist=$work/dist

step "build Debian and the programs"
[[ -e $system/vmlinuz ]] || make_system containerd runc containernetworking-plugins iptables apparmor dbus procps &
making=$!
build_static . ./cmd/dfs "$dist/dfs-linux-amd64"
build_static packaging/csi ./cmd/dfs-csi "$dist/dfs-csi-linux-amd64"
build_static packaging/csi ./test/sidecar "$dist/sidecar"
: >"$dist/LICENSES.txt" # the suite packages checks the real one
wait "$making"
env work="$work" system="$system" dist="$dist" version="$version" dfs="$dist/dfs-linux-amd64" csi="$dist/dfs-csi-linux-amd64" scripts/kubelet/cluster.sh
step "done"
