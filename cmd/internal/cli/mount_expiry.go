package cli

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	expiryNotice  = 15 * time.Minute // how long before its credential expires a mount warns again
	expiryRecheck = 5 * time.Minute  // how often it looks for a later expiry from then on
)

// expiryOf returns when the credential of a client expires; the zero time for never.
func expiryOf(ctx context.Context, c *client.Client, credentialText string) (time.Time, error) {
	key, err := credential.ParseKey(credential.Clean(credentialText))
	if err != nil || !dfs.IsTemporaryID(string(key.ID)) {
		return time.Time{}, nil // a secret, a fingerprint or an ordinary key
	}
	return currentExpiry(ctx, c)
}

// currentExpiry asks the cluster when the client's present login expires; the zero time for never.
func currentExpiry(ctx context.Context, c *client.Client) (time.Time, error) {
	who, err := admin.New(c).Whoami(ctx, admin.Current)
	if err != nil || who.Temporary == nil {
		return time.Time{}, err
	}
	return who.Temporary.Expires, nil
}

func expiryWarning(expires time.Time) string {
	return "this mount stops working at " + display.Time(expires) + ", when its credential expires; " +
		"it goes on if you sign in again with 'dfs login' or replace its DFS_KEY_FILE, but cannot follow DFS_KEY"
}

// warnOfExpiry logs a warning now, and again shortly before the credential expires. If the user logs in again
// meanwhile, the second warning waits for the new expiry. The caller calls stop when the mount has ended.
func warnOfExpiry(ctx context.Context, c *client.Client, expires time.Time, log hclog.Logger) (stop func()) {
	if expires.IsZero() {
		return func() {}
	}
	log.Warn(expiryWarning(expires))
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		var warnedOf time.Time // the expiry that the loop has last warned of
		for {
			untilNotice := time.Until(expires) - expiryNotice
			select {
			case <-ctx.Done():
				return
			case <-time.After(max(untilNotice, expiryRecheck)):
			}
			latest, err := currentExpiry(ctx, c)
			if err == nil { // else the mount's own requests report the failure
				expires = latest
			}
			if expires.IsZero() { // a key that never expires has replaced the login
				return
			}
			warningDue := time.Until(expires) <= expiryNotice && !expires.Equal(warnedOf)
			if warningDue && ctx.Err() == nil {
				log.Warn(expiryWarning(expires))
				warnedOf = expires
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}
