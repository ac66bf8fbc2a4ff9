#!/usr/bin/env bash
# Gets dfs with 'go install' from a git URL that leads to the last commit of this checkout, and
# follows the README with it. Called by run.sh. It compiles everything anew, and needs no network.
# shellcheck disable=SC2154 # run.sh exports them
set -euo pipefail
# shellcheck source=scripts/packages/lib.sh
. scripts/packages/lib.sh
can "go install" git || exit 0

go=${GO:-go}
module=$("$go" list -m)
commit=$(git rev-parse HEAD)
"$go" mod download
downloads=$("$go" env GOMODCACHE)/cache/download
flags="$("$go" env GOFLAGS) -modcacherw"

step "go install $module/cmd/dfs@${commit:0:8}"
# A module cache of its own keeps this commit out of yours, which serves as the proxy for all other modules.
env -C "$work" GOBIN="$work/bin" GOMODCACHE="$work/modules" GOFLAGS="$flags" \
  GOPROXY="file://$downloads" GONOPROXY="$module" GOSUMDB=off GIT_ALLOW_PROTOCOL=file \
  GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0="url.file://$PWD.insteadOf" GIT_CONFIG_VALUE_0="https://$module" \
  "$go" install "$module/cmd/dfs@$commit" 2>"$work/install.txt" || fail "$(cat "$work/install.txt")"
[[ $("$work/bin/dfs" version --json | jq -r .version) == "$version" ]] || fail "the installed program is not version $version"

exec env -u package dfs="$work/bin/dfs" scripts/packages/servers.sh
