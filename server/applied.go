package server

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/server/serverdir"
)

// isApplied tells whether a server has completed its first start, and already runs with the wanted flags. If flags
// differ and --init, --join or --join-file is given, it returns an error that names the differing flags.
func isApplied(dir *serverdir.Dir, flags *Config, wanted []string) (bool, error) {
	record, err := dir.Load()
	if err != nil || record == nil || !record.Welcomed {
		return false, nil // checkAgainstRecord deals with these
	}
	if err := cmp.Or(flags.checkID(dir, record), flags.checkCluster(dir, record)); err != nil {
		return false, err
	}
	var differing []string
	for _, argument := range wanted {
		name, _ := splitFlag(argument)
		if flags.wouldChange(name, dir, record) && !slices.Contains(differing, "--"+name) {
			differing = append(differing, "--"+name)
		}
	}
	if len(differing) > 0 && (flags.init || flags.joinsByToken()) {
		return false, arguments.Errorf("the server %s has a cluster already, but differs in %s; to change that, leave out --init, --join and --join-file", record.DataNodeID, strings.Join(differing, ", "))
	}
	return len(differing) == 0, nil
}

// checkCluster refuses the token of another cluster than the server's. It ignores a --join-file without a valid token,
// because the file may be gone once it has been used.
func (f *Config) checkCluster(dir *serverdir.Dir, record *serverdir.Record) error {
	token := f.token
	if f.joinFile != "" {
		text, unreadable := credential.ReadPrivate(f.joinFile)
		parsed, invalid := credential.ParseToken(text)
		if unreadable == nil && invalid == nil {
			token = &parsed
		}
	}
	if token != nil && record.ClusterID != "" && token.Cluster != record.ClusterID {
		return arguments.Errorf("%s belongs to the cluster %s, but the token is for the cluster %s", dir.Path, record.ClusterID, token.Cluster)
	}
	return nil
}

// wouldChange tells whether a start with the named flag, which f has, would change what a server remembers.
func (f *Config) wouldChange(name string, dir *serverdir.Dir, record *serverdir.Record) bool {
	disks := record.DataDirs
	if len(disks) == 0 {
		disks = []string{dir.File(serverdir.Data)}
	}
	switch name {
	case "data-dir":
		return slices.ContainsFunc(f.DataDirs, func(path string) bool {
			kind := f.DataDirKinds[path]
			changesKind := kind != "" && kind != record.DataDirKinds[path]
			return !slices.Contains(disks, path) || changesKind
		})
	case "drop-data-dir":
		return slices.ContainsFunc(f.dropDirs, func(path string) bool { return slices.Contains(disks, path) })
	case "adopt-secret":
		return true
	}
	// For any other flag, apply it alone to the remembered settings, and compare.
	if name == "tls-key" {
		name = "tls-cert" // applyTo sets both files when --tls-cert is given
	}
	alone := *f
	alone.given = func(flag string) bool { return flag == name }
	if name != "bind" {
		alone.Bind = "" // applyTo would copy it to the advertised host, whatever given says
	}
	return !reflect.DeepEqual(alone.applyTo(record.Settings), record.Settings)
}
