package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// RotateRequest is the body of POST /cluster/secret/rotate. Each request advances the rotation as
// far as the servers have come, so the caller repeats it until the step is RotationDone.
type RotateRequest struct {
	Old          dfs.Fingerprint `json:"old,omitempty"`           // "" at first, then RotateReply.Old
	NewCA        bool            `json:"new_ca,omitempty"`        // the old CA does not sign the new one
	ExpireOldest bool            `json:"expire_oldest,omitempty"` // the oldest CA may leave the chain
}

// The steps of a rotation, in their order.
const (
	RotationCheck      = "check"      // every server reports to the leader
	RotationDistribute = "distribute" // the servers store the new secret
	RotationSwitch     = "switch"     // the new secret is in use, and the servers issue certificates under it
	RotationRetire     = "retire"     // the old secret is dropped, and the servers remove it from their files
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
	ID       dfs.NodeID        `json:"id" dfs:"required"`  // of the server's DataNode
	NameNode dfs.NodeID        `json:"namenode,omitempty"` // of the server's NameNode, if it runs one
	Held     []dfs.Fingerprint `json:"held" dfs:"max=4"`   // the secrets that are in the file, and loaded
	Added    dfs.Fingerprint   `json:"added,omitempty"`    // the secret that an unfinished rotation has added here
	Issuer   dfs.Fingerprint   `json:"issuer,omitempty"`   // the secret behind its gateway's certificate
	Next     dfs.Fingerprint   `json:"next,omitempty"`     // the last SyncSecretReply.Next
	Problem  string            `json:"problem,omitempty"`  // why it could not follow that response
}

// SyncSecretReply is the response to POST /cluster/secret/sync.
type SyncSecretReply struct {
	Active  []dfs.Fingerprint `json:"active"`            // the secrets not yet dropped; the first is in use
	Dropped []dfs.Fingerprint `json:"dropped,omitempty"` // the dropped secrets that the server still holds
	// Chain leads from the CA in use to earlier ones: each signed by its predecessor, DER in base64.
	Chain    []string        `json:"chain,omitempty"`
	Next     dfs.Fingerprint `json:"next,omitempty"`      // the secret that a rotation is about to use
	NextText string          `json:"next_text,omitempty"` // that secret itself, for a server that lacks it
	Rotating bool            `json:"rotating,omitempty"`  // a rotation is under way, so report again soon
	// Time is when the server's certificates have to be valid, whatever its own clock says.
	Time time.Time `json:"time,omitzero"`

	// ChainEnd is the CA that has signed the last of Chain, also DER in base64. Users' keys identify the cluster by it.
	ChainEnd string `json:"chain_end,omitempty"`
}
