//go:build !linux

package mount

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Serve refuses: this is not Linux.
func Serve(context.Context, *client.Client, Config, func()) error { return notLinux() }

// Unmount refuses: this is not Linux.
func Unmount(string, bool) error { return notLinux() }

// Remount refuses: this is not Linux.
func Remount(Config) error { return notLinux() }

// AddPlaceholder refuses: this is not Linux.
func AddPlaceholder(string) error { return notLinux() }

func notLinux() error {
	return dfs.Errorf(dfs.Invalid, "a cluster can be mounted only on Linux; here, connect to the WebDAV of `dfs gateway`")
}
