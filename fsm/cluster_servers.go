package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The commands of a cluster that is run by 'dfs server'.

// AddToken lets whoever shows the secret with this hash join as a server.
type AddToken struct {
	Hash    dfs.Fingerprint
	Expires int64 // Unix milliseconds
}

func (c *AddToken) code(x *codec.Coder) {
	x.Fingerprint(&c.Hash)
	x.Int(&c.Expires)
}

func (c *AddToken) apply(tx *transaction) (Result, error) {
	return tx.setPolicy(tx.policy.AddToken(access.Token{Hash: c.Hash, Expires: c.Expires}, tx.clock))
}

// RemoveToken revokes a token.
type RemoveToken struct{ Hash dfs.Fingerprint }

func (c *RemoveToken) code(x *codec.Coder) { x.Fingerprint(&c.Hash) }

func (c *RemoveToken) apply(tx *transaction) (Result, error) {
	return tx.setPolicy(tx.policy.RemoveToken(c.Hash))
}

// MarkServers notes that the cluster is run by 'dfs server'. Such a cluster begins with one
// machine, so from here on Apply accepts a chunk with one replica. The leader proposes one only
// for a write that began while the state was Solitary.
type MarkServers struct{}

func (*MarkServers) code(*codec.Coder) {}

func (*MarkServers) apply(tx *transaction) (Result, error) {
	tx.store.Nodes.Servers = true
	tx.settleTraffic()
	return Result{}, nil
}

// EncryptTraffic has DataNodes serve chunks only over TLS. It occurs only in old logs: from level 13 on, settleTraffic
// decides.
type EncryptTraffic struct{}

func (*EncryptTraffic) code(*codec.Coder) {}

func (*EncryptTraffic) apply(tx *transaction) (Result, error) {
	return tx.setPolicy(tx.policy.Encrypt(true), nil)
}

// plainTraffic is the setting with which a cluster of servers does without TLS for chunks.
var plainTraffic = dfs.ConfigValue{Key: "encrypt-traffic", Value: "false"}

// settleTraffic updates the security policy, which DataNodes follow, so that it agrees with the setting
// encrypt-traffic. Every command that changes an input of this decision must call it.
func (s *tables) settleTraffic() {
	if s.level < dfs.Level012 {
		return
	}
	encrypted := s.CanEncryptTraffic() && !slices.Contains(s.config.values, plainTraffic)
	if encrypted != s.policy.Encrypted {
		s.policy = s.policy.Encrypt(encrypted)
	}
}

// CanEncryptTraffic tells whether the setting encrypt-traffic has an effect. It has if traffic is encrypted already,
// or if the cluster is run by 'dfs server' and requires credentials. A cluster that does not require them may have
// DataNodes without a certificate.
func (s *tables) CanEncryptTraffic() bool {
	return s.policy.Encrypted || (s.store.Nodes.Servers && s.policy.Required)
}

// EncryptsTraffic tells whether chunks travel only over TLS.
func (s *State) EncryptsTraffic() bool { return s.policy.Encrypted }

// Servers tells whether the cluster is run by 'dfs server'.
func (s *State) Servers() bool { return s.store.Nodes.Servers }

// Solitary tells whether a write is acknowledged with one replica: the cluster is run by
// 'dfs server', and has one DataNode. A DataNode that is down counts until it is forgotten.
func (s *State) Solitary() bool { return s.Servers() && s.store.Nodes.ByID.Len() == 1 }
