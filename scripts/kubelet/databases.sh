# shellcheck shell=bash
# Deployments whose pods run writer.sh on a volume, and the checks of their databases.
# shellcheck disable=SC2154 # run.sh exports them, and steps.sh sets manual

# deploy NAME MODE JOURNAL REPLICAS applies a claim and a Deployment of that name, with the manual's liveness probe.
deploy() {
  local probe
  probe=$(block "$manual" livenessProbe | kubectl create --dry-run=client -o json -f - | jq -c '.spec.containers[0].livenessProbe // empty')
  jq -n --arg name "$1" --arg mode "$2" --arg journal "$3" --argjson replicas "$4" --argjson probe "$probe" --rawfile script scripts/kubelet/writer.sh '
    {apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: {$name},
     spec: {storageClassName: "dfs", accessModes: [$mode], resources: {requests: {storage: "1Gi"}}}},
    {apiVersion: "apps/v1", kind: "Deployment", metadata: {$name}, spec: {$replicas, selector: {matchLabels: {app: $name}}, template: {
      metadata: {labels: {app: $name}},
      spec: {
        automountServiceAccountToken: false, terminationGracePeriodSeconds: 60,
        securityContext: {runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000},
        volumes: [{name: "data", persistentVolumeClaim: {claimName: $name}}],
        containers: [{name: "main", image: "busybox:1.37", command: ["sh", "-c", $script], env: [{name: "JOURNAL", value: $journal}],
          livenessProbe: $probe, volumeMounts: [{name: "data", mountPath: "/data"}]}]}}}}' | kubectl apply -f - >/dev/null
}

# directory_of CLAIM prints where its files are in the cluster.
directory_of() { kubectl get pvc "$1" -o jsonpath='/k8s/volumes/{.spec.volumeName}/data'; }

# containers_of NAME prints each running pod of a Deployment, and how often its container was restarted.
containers_of() {
  kubectl get pods -l "app=$1" --field-selector status.phase=Running -o json |
    jq -r '.items[] | select(.metadata.deletionTimestamp | not) | "\(.metadata.name) \(.status.containerStatuses[0].restartCount)"'
}

has_pods() { (($(containers_of "$1" | wc -l) == $2)); }

acknowledged_since() { tail -n "+$(($1 + 1))" "$work/acknowledged"; }

# has_written LINE NAME COUNT tells whether so many pods have each committed three rows since that line.
has_written() { (($(acknowledged_since "$1" | awk -v name="$2-" 'index($1, name) == 1 && ++rows[$1] == 3' | wc -l) >= $3)); }

# await_rows NAME [COUNT] waits until its pods write. One whose pod has ended or has lost its volume does not.
await_rows() {
  touch "$work/acknowledged"
  await has_written "$(wc -l <"$work/acknowledged")" "$1" "${2:-1}"
  await has_pods "$1" "${2:-1}" # the kubelet reports them later
}

# query NAME SQL reads a snapshot of the database, which is what a crash at this moment would leave.
query() {
  local dir copy=$work/copy
  dir=$(directory_of "$1")
  rm -rf "$copy"
  dfs snapshot create --quiet "${dir%/data}" check >/dev/null
  dfs download --quiet -r "${dir%/data}/.snapshot/check/data" "$copy" >/dev/null
  dfs snapshot rm --quiet "${dir%/data}" check >/dev/null
  sqlite3 -bail "$copy/db" "$2"
}

# verify NAME fails if the database is malformed, or lacks a row that was acknowledged.
verify() {
  local lost
  grep -xE "$1-[a-z0-9-]+ [0-9A-F]{16}" "$work/acknowledged" | sort >"$work/expected"
  query "$1" "pragma integrity_check; select pod || ' ' || token from rows" >"$work/found"
  [[ $(head -n 1 "$work/found") == ok ]] || fail "the database $1 is malformed: $(head -n 5 "$work/found")"
  lost=$(sort "$work/found" | comm -23 "$work/expected" -)
  [[ -z $lost ]] || fail "the database $1 has lost these rows: $lost"
  echo "   $1 is sound, and has all $(wc -l <"$work/expected") acknowledged rows"
}

# stops NAME prints how many pods have saved their last row.
stops() { query "$1" "select count(*) from rows where token = 'stopped'"; }
