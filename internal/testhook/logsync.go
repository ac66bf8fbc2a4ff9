package testhook

import "context"

// LogSync is called before each fsync of the log's journal, and may sleep or block: that
// time counts as the disk's. Until the hook returns, committedEarly tells whether the
// member has committed an entry that is not durable on its own disk, which is a bug.
type LogSync func(committedEarly func() bool)

type logSyncKey struct{}

// WithLogSync returns a context for namenode.Open or cluster.Open that installs hook.
func WithLogSync(ctx context.Context, hook LogSync) context.Context {
	return context.WithValue(ctx, logSyncKey{}, hook)
}

// LogSyncFrom returns the hook of ctx, or nil.
func LogSyncFrom(ctx context.Context) LogSync {
	hook, _ := ctx.Value(logSyncKey{}).(LogSync)
	return hook
}
