package fsm

import "github.com/dfs-go/dfs-go/internal/codec"

// RequireEncryption has the cluster refuse nodes whose directories are not encrypted at rest. It
// cannot be undone.
type RequireEncryption struct{}

func (*RequireEncryption) code(*codec.Coder) {}

func (*RequireEncryption) apply(tx *transaction) (Result, error) {
	next := *tx.policy
	next.EncryptedAtRest = true
	return tx.setPolicy(&next, nil)
}

// RequiresEncryption tells whether all directories must be encrypted at rest.
func (s *State) RequiresEncryption() bool { return s.policy.EncryptedAtRest }
