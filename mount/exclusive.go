//go:build linux

package mount

import (
	"context"
	"errors"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	// handover is how long a new exclusive mount retries while another holds the root. The previous mount ends its
	// lease only after umount has returned.
	handover     = 2 * time.Second
	handoverPoll = 250 * time.Millisecond
)

// open gives the mount its first session. An exclusive mount never gets another: its client is bound to
// that one, so the cluster refuses it with client.ErrFenced.
func (s *session) open(ctx context.Context, config *Config) error {
	if !config.Exclusive {
		if token := s.Renew(ctx); token != 0 { // this first call takes the lease
			s.Renew(ctx) // the first commit needs the time of the cluster, which comes with a renewal
		}
		return nil
	}
	deadline := time.Now().Add(handover)
	for {
		requestedAt := time.Now()
		held, err := s.requests.NewExclusiveSession(ctx, config.Root, s.ttl, s.label)
		if err == nil {
			s.setToken(held.Token, requestedAt)
			s.Renew(ctx) // for the time of the cluster, as above
			return nil
		}
		if !errors.Is(err, client.ErrLocked) || requestedAt.After(deadline) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(handoverPoll):
		}
	}
}
