# shellcheck shell=bash
# MinIO's client mirrors a tree into a versioned bucket, and undoes an overwrite and a deletion.
mc alias set dfs "$AWS_ENDPOINT_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
mc mb dfs/mirror
mc version enable dfs/mirror
mkdir -p tree/sub
head -c 70M /dev/urandom >tree/large
echo one >tree/sub/a
echo two >'tree/sub/b + ü'
touch tree/empty
cp -r tree original
mc mirror tree dfs/mirror

echo changed >tree/sub/a
rm 'tree/sub/b + ü'
mc mirror --overwrite --remove tree dfs/mirror
mc mirror dfs/mirror changed
diff -r tree changed

mc undo dfs/mirror/sub/a
mc undo 'dfs/mirror/sub/b + ü'
mc mirror dfs/mirror undone
diff -r original undone

# It follows changes, from a directory to a bucket and from there to another directory.
same() { timeout 60 sh -c 'until diff -r source followed >/dev/null 2>&1; do sleep 0.2; done'; }
mkdir source followed
echo first >source/first
mc mb dfs/watched
mc cp source/first dfs/watched
mc mirror --watch --overwrite --remove source dfs/watched &
up=$!
mc mirror --watch --overwrite --remove dfs/watched followed &
down=$!
trap 'kill "$up" "$down"' EXIT
same
echo second >'source/a b + ü'
echo changed >source/first
same
rm source/first
same
mc rb --force dfs/mirror
