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

// LoginFollower holds the login with which a client authenticates, and switches to a newer login of the same user
// when one appears. So a long-running client outlives its first login. It is safe for concurrent use.
type LoginFollower struct {
	config      LoginConfig
	tlsIdentity atomic.Pointer[credential.TLSIdentity]
	cancel      context.CancelFunc
	ended       sync.WaitGroup

	// These belong to run.
	user      *protocol.WhoamiReply // of the first login; nil until it is known
	refused   string                // the text of the last login that was rejected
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

// run first learns whose the current login is, and from then on polls for a newer login of that user.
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
			f.adoptLatest(ctx)
			continue
		}
		// The text of a login does not say whose it is, and the cluster tells only while it is valid.
		user, err := f.whoami(ctx, f.TLSIdentity())
		if err == nil {
			f.user = &user
		} else if dfs.CodeOf(err) == dfs.Unauthenticated {
			return // the user can no longer be learnt, so no newer login could be checked against it
		}
	}
}

// adoptLatest switches to the newest login, if the cluster accepts that login and it is of the same user.
func (f *LoginFollower) adoptLatest(ctx context.Context) {
	text := f.config.Latest()
	refusedLately := text == f.refused && time.Since(f.refusedAt) < loginRetryInterval
	if !IsLogin(text) || refusedLately {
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

// sameUser tells whether next describes a login of the same user as first. Different jobs (workloads) may share a
// subject, so for a job the groups must match too. Otherwise it could go on with the rights of another job.
func sameUser(first, next *protocol.WhoamiReply) bool {
	firstComplete := first.Key != nil && first.User != nil
	nextComplete := next.Key != nil && next.User != nil && next.Temporary != nil
	if !firstComplete || !nextComplete {
		return false
	}
	if first.Key.ID != next.Key.ID || first.User.Issuer != next.User.Issuer || first.User.Subject != next.User.Subject {
		return false
	}
	return !next.User.Workload || slices.Equal(first.User.Groups, next.User.Groups)
}

// whoami asks the cluster whose login tlsIdentity is, over connections that it opens with that login.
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
