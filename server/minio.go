package server

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// What a first start does about a compose file that was MinIO's.

// minioSystemDir lies in each of MinIO's data directories.
const minioSystemDir = ".minio.sys"

// refuseMinIOData refuses a first start in a directory that holds MinIO's data. The server would look empty there, and
// its subdirectory "data" could be one of MinIO's buckets. It must run before anything is written.
func (f *Config) refuseMinIOData() error {
	if serverdir.IsServer(f.dir) {
		return nil
	}
	for _, dir := range slices.Concat([]string{f.dir, filepath.Join(f.dir, serverdir.Data)}, f.DataDirs) {
		if _, err := os.Lstat(filepath.Join(dir, minioSystemDir)); err == nil {
			return arguments.Errorf("%s holds MinIO's data, which this server cannot read; nothing was changed; "+
				"give it an empty directory, keep MinIO running, and copy the buckets with 'dfs import'; see docs/migrate.md", dir)
		}
	}
	return nil
}

// minioVariables are MinIO's and those of its common images, with ours for the same job.
var minioVariables = []struct{ theirs, ours string }{
	{"MINIO_ROOT_USER", accessKeyVariable},
	{"MINIO_ROOT_PASSWORD", secretKeyVariable},
	{"MINIO_ROOT_USER_FILE", accessKeyVariable + "_FILE"},
	{"MINIO_ROOT_PASSWORD_FILE", secretKeyVariable + "_FILE"},
	{"MINIO_ACCESS_KEY", accessKeyVariable},
	{"MINIO_SECRET_KEY", secretKeyVariable},
	{"MINIO_DEFAULT_BUCKETS", bucketsVariable},
}

// warnOfMinIOVariables warns of each MinIO variable that is set in place of ours. No value is logged.
func warnOfMinIOVariables(logger hclog.Logger) {
	for _, v := range minioVariables {
		if os.Getenv(v.theirs) != "" && os.Getenv(v.ours) == "" {
			logger.Warn("$" + v.theirs + " has no effect here; $" + v.ours + " replaces it, but only at the first start. " +
				"Start again with an empty directory, or use 'dfs admin key import' and 'dfs bucket create'; see docs/migrate.md")
		}
	}
}
