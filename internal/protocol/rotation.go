package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RotateRequest is the body of POST /cluster/secret/rotate. Each request advances the rotation as
// far as the servers have come, so the caller repeats it until the step is RotationDone.
type RotateRequest struct {
	Old          dfs.Fingerprint `json:"old,omitempty"`           // "" at first, then that of the response
	NewCA        bool            `json:"new_ca,omitempty"`        // the old CA does not sign the new one
	ExpireOldest bool            `json:"expire_oldest,omitempty"` // the oldest CA may leave the chain
}

// The steps of a rotation, in their order.
const (
	RotationCheck      = "check"      // every server reports to the leader
	RotationDistribute = "distribute" // they store the new secret
	RotationSwitch     = "switch"     // it is in use, and they issue their certificates under it
	RotationRetire     = "retire"     // the old one is dropped, and they remove it from their files
	RotationDone       = "done"
)

// RotateReply is the response to POST /cluster/secret/rotate.
type RotateReply struct {
	Old     dfs.Fingerprint `json:"old"` // the secret that is being replaced
	InUse   dfs.Fingerprint `json:"in_use"`
	NewCA   bool            `json:"new_ca,omitempty"` // no earlier CA has signed the one in use
	Step    string          `json:"step"`
	Waiting []dfs.NodeID    `json:"waiting,omitempty"` // servers that have not completed the step
}

// SyncSecretRequest is the body of POST /cluster/secret/sync: a server's report on its secret file.
type SyncSecretRequest struct {
	ID       dfs.NodeID        `json:"id" dfs:"required"`  // of its DataNode
	NameNode dfs.NodeID        `json:"namenode,omitempty"` // while it runs one
	Held     []dfs.Fingerprint `json:"held" dfs:"max=4"`   // in the file, and loaded
	Added    dfs.Fingerprint   `json:"added,omitempty"`    // by a rotation that is not over on this server
	Issuer   dfs.Fingerprint   `json:"issuer,omitempty"`   // of its gateway's certificate
	Next     dfs.Fingerprint   `json:"next,omitempty"`     // of the last response
	Problem  string            `json:"problem,omitempty"`  // why it could not follow that response
}

// SyncSecretReply is the response to POST /cluster/secret/sync.
type SyncSecretReply struct {
	Active  []dfs.Fingerprint `json:"active"`            // used and not dropped; the first is in use
	Dropped []dfs.Fingerprint `json:"dropped,omitempty"` // of those that the server holds
	// Chain leads from the CA in use to earlier ones: each signed by its predecessor, DER in base64.
	Chain    []string        `json:"chain,omitempty"`
	Next     dfs.Fingerprint `json:"next,omitempty"`      // the secret that a rotation is about to use
	NextText string          `json:"next_text,omitempty"` // that secret itself, for a server that lacks it
	Rotating bool            `json:"rotating,omitempty"`  // a command waits, so report again soon
	Time     time.Time       `json:"time,omitzero"`       // at which certificates have to be valid, whatever the server's clock says

	// ChainEnd is the CA that has signed the last of Chain, likewise. Keys know their cluster by it.
	ChainEnd string `json:"chain_end,omitempty"`
}
