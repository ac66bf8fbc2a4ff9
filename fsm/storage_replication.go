package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// beginUploadOwn and putFileOwn make a file that keeps its replication, whatever storage policies say.
type (
	beginUploadOwn struct{ BeginUpload }
	putFileOwn     struct{ PutFile }
)

func (c *beginUploadOwn) apply(tx *transaction) (Result, error) { return c.begin(tx, true) }

func (c *putFileOwn) apply(tx *transaction) (Result, error) { return c.put(tx, true) }

// WithNamedReplication returns the command to propose for a BeginUpload or a PutFile whose caller has named the
// replication. If that replication differs from the directory's policy, the result is the variant that marks it as
// the file's own. This is decided before the proposal, because the policy may change until the command is applied.
// An overwrite that only repeats the replication of the old file, as WebDAV does, does not count as a choice.
func (s *State) WithNamedReplication(command Command) Command {
	differs := func(path dfs.Path, conditions *dfs.Conditions, replication int) bool {
		if object := orZero(conditions).Object; object != nil {
			path = dfs.KeyPath(path, object.Key)
		}
		if s.level < ReconcileLevel || path.IsZero() {
			return false
		}
		old, err := s.tree.File(path)
		carriedOver := err == nil && int(old.Replication) == replication && !old.OwnReplication()
		return !carriedOver && s.PolicyAt(path).Redundancy().Replication() != replication
	}
	switch c := command.(type) {
	case *BeginUpload:
		if differs(c.Path, c.Conditions, c.Replication) {
			return &beginUploadOwn{*c}
		}
	case *PutFile:
		if differs(c.Path, c.Conditions, c.Replication) {
			return &putFileOwn{*c}
		}
	}
	return command
}

// requestKind maps the variants of WithNamedReplication to their plain commands. A retry may become the other variant
// if the policy has changed, and must still be recognized as the same request.
func requestKind(command number) number {
	switch command {
	case numberOf(new(beginUploadOwn)):
		return numberOf(new(BeginUpload))
	case numberOf(new(putFileOwn)):
		return numberOf(new(PutFile))
	}
	return command
}

// chooseReplication marks the replication of a new file as its own, if own is set. An edit in place keeps the mark
// as it was.
func (d *destination) chooseReplication(own bool) {
	if own && !d.inPlace {
		d.file.SetOwnReplication(true)
	}
}

// overridesPolicy tells whether a replication that is set on a file counts as the file's own. It does, unless it
// equals the replication that a policy names for the directory. So a file can be made to follow its directory
// again, and clients of 0.6.0, which set the policy's value on each file, exempt no file from the policy.
func (s *tables) overridesPolicy(file *tree.Inode, replication int) bool {
	r := newPolicyCache(s).in(file.Parent)
	return !r.set || r.Replication() != replication
}
