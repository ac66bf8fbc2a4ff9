package namenodes

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	loginPollInterval  = time.Second
	whoamiTimeout      = 10 * time.Second
	loginRetryInterval = time.Minute // for a login that the cluster has refused: its user may be enabled again
)

// LoginConfig says where newer logins come from.
type LoginConfig struct {
	Latest    func() string // returns the newest login; "" for none
	NameNodes leader.Config // with the TLSIdentity of the first login
	Logger    hclog.Logger
}

// LoginFollower holds the login that a client shows. It is safe for concurrent use.
type LoginFollower struct {
	config      LoginConfig
	tlsIdentity atomic.Pointer[credential.TLSIdentity]
	cancel      context.CancelFunc
	ended       sync.WaitGroup

	// These belong to run.
	user      *protocol.WhoamiReply // of the first login; nil until it is known
	refused   string                // the last text that was not taken
	refusedAt time.Time
}

// IsLogin tells whether a credential is one that expires.
func IsLogin(text string) bool {
	key, err := credential.ParseKey(credential.Clean(text))
	return err == nil && dfs.IsTemporaryID(string(key.ID))
}

// FollowLogins looks for newer logins until Close. It makes no request in its first loginPollInterval.
func FollowLogins(config LoginConfig) *LoginFollower {
	ctx, cancel := context.WithCancel(context.Background())
	f := &LoginFollower{config: config, cancel: cancel}
	f.tlsIdentity.Store(config.NameNodes.TLSIdentity())
	f.ended.Go(func() { f.run(ctx) })
	return f
}

// TLSIdentity returns the login to use now.
func (f *LoginFollower) TLSIdentity() *credential.TLSIdentity { return f.tlsIdentity.Load() }

// Close waits until nothing runs any more. The LoginFollower may be nil.
func (f *LoginFollower) Close() {
	if f == nil {
		return
	}
	f.cancel()
	f.ended.Wait()
}

func (f *LoginFollower) run(ctx context.Context) {
	ticker := time.NewTicker(loginPollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if f.user != nil {
			f.look(ctx)
			continue
		}
		// The text of a login does not say whose it is, and the cluster tells only while it is valid.
		user, err := f.whoami(ctx, f.TLSIdentity())
		if err == nil {
			f.user = &user
		} else if dfs.CodeOf(err) == dfs.Unauthenticated {
			return
		}
	}
}

// look takes the newest login if the cluster accepts it, and it is of the same user.
func (f *LoginFollower) look(ctx context.Context) {
	text := f.config.Latest()
	if !IsLogin(text) || text == f.refused && time.Since(f.refusedAt) < loginRetryInterval {
		return
	}
	next, err := credential.ParseTLSIdentity(text)
	if err != nil || next.Bearer == f.TLSIdentity().Bearer {
		return
	}
	who, err := f.whoami(ctx, next)
	if err == nil && !sameUser(f.user, &who) {
		err = dfs.Errorf(dfs.Unauthenticated, "it is of another user, or of a job with other groups")
	}
	switch {
	case err == nil:
		f.tlsIdentity.Store(next)
		f.config.Logger.Info("going on with a new login", "credential", who.Temporary.ID, "expires", who.Temporary.Expires)
	case dfs.CodeOf(err) == dfs.Unauthenticated:
		if text != f.refused {
			f.config.Logger.Warn("a new login is not used", "error", err)
		}
		f.refused, f.refusedAt = text, time.Now()
	}
}

// sameUser also keeps a job from going on with the rights of another job that has the same subject.
func sameUser(a, b *protocol.WhoamiReply) bool {
	if a.Key == nil || b.Key == nil || a.User == nil || b.User == nil || b.Temporary == nil {
		return false
	}
	if a.Key.ID != b.Key.ID || a.User.Issuer != b.User.Issuer || a.User.Subject != b.User.Subject {
		return false
	}
	return !b.User.Workload || slices.Equal(a.User.Groups, b.User.Groups)
}

func (f *LoginFollower) whoami(ctx context.Context, tlsIdentity *credential.TLSIdentity) (who protocol.WhoamiReply, _ error) {
	config := f.config.NameNodes
	config.TLSIdentity = func() *credential.TLSIdentity { return tlsIdentity }
	config.Notice = func(string) {} // the client's own calls tell of an outage
	nameNodes, err := leader.New(config)
	if err != nil {
		return who, err
	}
	defer nameNodes.Close()
	ctx, cancel := context.WithTimeout(ctx, whoamiTimeout)
	defer cancel()
	err = nameNodes.Do(ctx, protocol.Whoami, leader.Request{Out: &who})
	return who, err
}
