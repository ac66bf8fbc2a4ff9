package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// versionInfo is the release, and what the Go toolchain has put into the binary.
type versionInfo struct {
	Version  string `json:"version"`
	MinLevel uint64 `json:"min_level"` // with MaxLevel, the feature levels of a cluster that this release supports
	MaxLevel uint64 `json:"max_level"`
	Revision string `json:"revision,omitempty"`
	Modified bool   `json:"modified,omitempty"` // built from a checkout with changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (a *app) version() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Show the version",
		Example: "  dfs version\n  dfs version --json",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			v := readVersion()
			if a.JSON {
				return a.PrintJSON(v)
			}
			_, err := fmt.Fprintln(a.Stdout, v)
			return err
		},
	}
}

// String is the version for people, in one line.
func (v versionInfo) String() string {
	source := strings.TrimSpace(v.Version + " " + v.Revision)
	if v.Modified {
		source += " (modified)"
	}
	return fmt.Sprintf("dfs-go %s %s %s", source, v.Go, v.Platform)
}

func readVersion() versionInfo {
	v := versionInfo{Version: dfs.Version, MinLevel: fsm.MinLevel, MaxLevel: fsm.MaxLevel, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	for _, setting := range info.Settings {
		switch setting.Key {
		case "vcs.revision":
			v.Revision = setting.Value
		case "vcs.modified":
			v.Modified = setting.Value == "true"
		}
	}
	return v
}

// addVersionFlag adds --version. Cobra's built-in flag would need a template to print the same as 'dfs version'.
// Using text/template makes the linker keep every exported method, which adds megabytes to each process.
func addVersionFlag(root *cobra.Command) {
	requested := root.Flags().Bool("version", false, "print the version")
	root.RunE = func(*cobra.Command, []string) error {
		if !*requested {
			return root.Help()
		}
		_, err := fmt.Fprintln(root.OutOrStdout(), readVersion())
		return err
	}
}
