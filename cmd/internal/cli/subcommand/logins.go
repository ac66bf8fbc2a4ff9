package subcommand

import (
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
)

// Logins is the content of config.yaml.
type Logins struct {
	Current  string           `yaml:"current,omitempty"` // the cluster that is meant when none is named
	Clusters map[string]Login `yaml:"clusters"`          // by name; never nil
}

// Login is what 'dfs login' has saved for one cluster.
type Login struct {
	NameNodes []string `yaml:"namenodes"` // base URLs
	Key       string   `yaml:"key"`
}

// LoginsPath returns the path of config.yaml, or "" for a user without a home directory.
func LoginsPath() string {
	if dir := os.Getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "dfs", "config.yaml")
	}
	if home := os.Getenv("HOME"); home != "" {
		return filepath.Join(home, ".config", "dfs", "config.yaml")
	}
	return ""
}

// ReadLogins reads config.yaml. A file that is missing or that the user cannot see counts as empty. Errors:
// dfs.Invalid, also when other users may read the file.
func ReadLogins() (file Logins, err error) {
	if _, statErr := os.Stat(LoginsPath()); statErr == nil {
		text, err := credential.ReadPrivateText(LoginsPath())
		if err != nil {
			return file, err
		}
		decoder := yaml.NewDecoder(strings.NewReader(text))
		decoder.KnownFields(true)
		if err := decoder.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
			// Leave out the decoder's message, which may quote a key.
			return file, dfs.Errorf(dfs.Invalid, "%s is not the YAML that 'dfs login' writes; correct it, or remove it and log in again", LoginsPath())
		}
	}
	if file.Clusters == nil {
		file.Clusters = make(map[string]Login)
	}
	return file, nil
}

// Find returns the login that is saved under name. Errors: dfs.NotFound.
func (f Logins) Find(name string) (Login, error) {
	cluster, ok := f.Clusters[name]
	if !ok {
		return cluster, dfs.Errorf(dfs.NotFound, "you are not logged in to a cluster %q; %s has %q", name, LoginsPath(), slices.Sorted(maps.Keys(f.Clusters)))
	}
	return cluster, nil
}

// LatestLogin returns a client.Config.LatestLogin that reads the key which 'dfs login' has last saved under name.
func LatestLogin(name string) func() string {
	return func() string {
		file, _ := ReadLogins() // after an error, the client keeps its present key
		return file.Clusters[name].Key
	}
}

// At returns a login that has one of these NameNodes, preferring the current one. It returns the zero Login if
// there is none.
func (f Logins) At(nameNodes []string) Login {
	sortedNames := slices.Sorted(maps.Keys(f.Clusters))
	for _, name := range append([]string{f.Current}, sortedNames...) {
		for _, text := range nameNodes {
			if url, err := dfs.ParseBaseURL(text); err == nil && slices.Contains(f.Clusters[name].NameNodes, url) {
				return f.Clusters[name]
			}
		}
	}
	return Login{}
}

// Write replaces the file by one that only the user can read.
func (f Logins) Write() error {
	if LoginsPath() == "" {
		return dfs.Errorf(dfs.Invalid, "there is no directory to save the key in: set HOME, or use DFS_KEY_FILE")
	}
	text, err := yaml.Marshal(f)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(LoginsPath()), 0o700)
	}
	if err == nil {
		err = durable.Replace(LoginsPath(), text)
	}
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "%s cannot be written: %w", LoginsPath(), err)
	}
	return nil
}
