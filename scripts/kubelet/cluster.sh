#!/usr/bin/env bash
# Starts a Kubernetes cluster whose only node is the guest, and runs steps.sh. Called by run.sh.
# Pods are in 10.9.0.0/24. There is no kube-proxy, so the service 'kubernetes' has the API server's own address.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
# shellcheck source=scripts/guest/machine.sh
. scripts/guest/machine.sh
# shellcheck source=scripts/kubelet/images.sh
. scripts/kubelet/images.sh
isolate

kube=/run/kube
export HOME=$kube KUBECONFIG=$kube/config NO_PROXY='*' no_proxy='*' PATH=$work/bin:$PATH

# daemon NAME COMMAND... runs until this script ends.
daemon() { "${@:2}" </dev/null >"$kube/$1.log" 2>&1 & }

make_credentials() {
  mkdir -p "$kube/hosts" "$work/bin"
  ln -s "$dfs" "$work/bin/dfs"
  openssl ecparam -name prime256v1 -genkey -noout -out "$kube/key.pem"
  openssl req -x509 -key "$kube/key.pem" -subj /CN=kubernetes -addext subjectAltName=IP:10.8.0.1 -out "$kube/cert.pem"
  echo 'token,admin,1,system:masters' >"$kube/tokens"
  install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: "https://10.8.0.1", certificate-authority-data: $(base64 -w 0 "$kube/cert.pem")}}]
users: [{name: test, user: {token: token}}]
END
  ssh-keygen -q -t ed25519 -N '' -f "$work/key"
  install -D -m 600 "$work/key.pub" "$work/files/.ssh/authorized_keys"
}

# install_node ROOT sets the kubelet up with systemd's cgroups, and the manual's graceful shutdown. Its periodic work
# is made rare, because the emulated processor would do little else.
install_node() {
  install "$(command -v kubelet)" "$1/usr/bin/kubelet"
  install -m 600 "$KUBECONFIG" "$1/etc/kubelet.conf"
  cat >"$1/etc/containerd/config.toml" <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.SystemdCgroup = true
END
  install -D -m 644 /dev/stdin "$1/etc/cni/net.d/pods.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "ptp",
  "ipam": {"type": "host-local", "subnet": "10.9.0.0/24", "dataDir": "/run/addresses", "routes": [{"dst": "10.0.0.0/8"}]}}]}
END
  cat >"$1/etc/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupDriver: systemd
clusterDNS: [10.8.0.1]
clusterDomain: cluster.local
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
$(grep -o 'shutdownGracePeriod[A-Za-z]*: [0-9]*s' docs/kubernetes-volumes.md)
END
  cat >"$1/etc/systemd/system/kubelet.service" <<END
[Unit]
After=containerd.service systemd-logind.service
[Service]
# The kernel gives its root this name, by which the kubelet looks for the disk.
ExecStartPre=ln -sf nvme0n1 /dev/root
ExecStart=/usr/bin/kubelet --config /etc/kubelet.yaml --kubeconfig /etc/kubelet.conf --node-ip 10.8.0.2 --housekeeping-interval 5m
Environment=GOGC=400
Restart=always
[Install]
WantedBy=multi-user.target
END
  printf '[Service]\nEnvironment=GOGC=400\n' | install -D -m 644 /dev/stdin "$1/etc/systemd/system/containerd.service.d/quick.conf"
  mkdir -p "$1/var/log/journal" # so that a failure shows the boot before
  chroot "$1" systemctl --quiet unmask systemd-logind
  chroot "$1" systemctl --quiet enable containerd kubelet
  import_images "$1"
}

start_control_plane() {
  daemon etcd etcd --data-dir "$kube/etcd"
  daemon apiserver kube-apiserver --etcd-servers http://127.0.0.1:2379 --secure-port 443 --advertise-address 10.8.0.1 \
    --tls-cert-file "$kube/cert.pem" --tls-private-key-file "$kube/key.pem" --token-auth-file "$kube/tokens" \
    --authorization-mode RBAC --allow-privileged --service-cluster-ip-range 10.8.0.0/24 --kubelet-preferred-address-types InternalIP \
    --service-account-issuer https://10.8.0.1 --service-account-key-file "$kube/key.pem" --service-account-signing-key-file "$kube/key.pem"
  pause=2 await kubectl get --raw /readyz
  # No pod could go to another node, so a reboot must not evict any.
  daemon manager kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 --node-monitor-grace-period 30m \
    --service-account-private-key-file "$kube/key.pem" --root-ca-file "$kube/cert.pem"
  daemon scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
  daemon dns dnsmasq --keep-in-foreground --conf-file=/dev/null --user=root --no-resolv --no-hosts --local=/#/ --hostsdir="$kube/hosts" --log-facility=-
}

step "build the images and the disk"
make_credentials
make_images
make_disk install_node

step "boot"
trap '(($? == 0)) || tail -n 5 "$kube"/*.log' EXIT
make_network
ip route add 10.9.0.0/24 via 10.8.0.2
# shellcheck disable=SC2119 # it needs no flags
start_outside
disown "$outside" # a step kills it
start_control_plane &
starting=$!
power_on
wait "$starting"
# Each writer of a database sends the rows that it has committed to this port.
daemon acknowledgements socat -u TCP-LISTEN:7777,fork "OPEN:$work/acknowledged,creat,append"
declare -p qemu outside >/run/processes

result=0
read -ra names <<<"${ONLY:-}"
scripts/kubelet/steps.sh "${names[@]}" || result=$?
if [[ ${KEEP:-} ]]; then
  export -p >/run/environment
  echo "The node stays up. With the PID of this script, $0, run more steps like this:"
  echo "  nsenter --all --target PID bash -c '. /run/environment; cd $PWD; scripts/kubelet/steps.sh STEP...'"
  sleep infinity
fi
((result == 0))
