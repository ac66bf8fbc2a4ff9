package cli

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// expiryNotice is how long before its credential expires a mount warns again.
const expiryNotice = 15 * time.Minute

// expiryOf returns when the credential of a client expires; the zero time for never.
func expiryOf(ctx context.Context, c *client.Client, proof string) (time.Time, error) {
	key, err := credential.ParseKey(credential.Clean(proof))
	if err != nil || !dfs.IsTemporaryID(string(key.ID)) {
		return time.Time{}, nil // a secret, a fingerprint or an ordinary key
	}
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if err != nil || who.Temporary == nil {
		return time.Time{}, err
	}
	return who.Temporary.Expires, nil
}

func expiryWarning(expires time.Time) string {
	return "this mount stops working at " + display.Time(expires) + ", when its credential expires; unmount before that, or use an ordinary key"
}

// warnOfExpiry warns now, and again shortly before the expiry. The caller calls stop when the mount has ended.
func warnOfExpiry(expires time.Time, log hclog.Logger) (stop func() bool) {
	warn := func() { log.Warn(expiryWarning(expires)) }
	if !expires.IsZero() {
		warn()
	}
	if early := time.Until(expires.Add(-expiryNotice)); early > 0 {
		return time.AfterFunc(early, warn).Stop
	}
	return func() bool { return false }
}
