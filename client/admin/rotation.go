package admin

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const (
	rotationPoll = 200 * time.Millisecond
	// rotationStall is how long a step may wait for the same servers before RotateSecret gives up. If a server does
	// not respond at all, the leader reports that sooner.
	rotationStall = 90 * time.Second
)

// RotateOptions are those of RotateSecret.
type RotateOptions struct {
	// NewCA breaks the chain of CAs: every ca.pem and every key from before stops verifying the cluster.
	NewCA bool
	// ExpireOldest accepts that a ca.pem or a key from before the last seven rotations stops verifying the cluster.
	ExpireOldest bool
	// Progress, when set, is called at each step, and again whenever the list of servers that it waits for changes.
	Progress func(step string, waiting []string)
}

// The steps of RotateSecret, in their order. After a failover, the rotation may return to an earlier step.
const (
	RotationCheck      = "check"      // every server reports to the leader
	RotationDistribute = "distribute" // the servers store the new secret
	RotationSwitch     = "switch"     // the new secret is in use, and the servers issue their certificates under it
	RotationRetire     = "retire"     // the old secret is dropped, and the servers remove it from their files
)

// Rotation is the result of RotateSecret. It names secrets by their fingerprints.
type Rotation struct {
	Old     string `json:"old"`
	New     string `json:"new"`
	NewCA   bool   `json:"new_ca"`
	Resumed bool   `json:"resumed"` // an earlier, interrupted call has made the new secret
}

// RotateSecret replaces the secret on all servers, or completes a rotation that was interrupted.
// Errors: client.ErrConflict when that would lock somebody out.
func (c *Client) RotateSecret(ctx context.Context, options RotateOptions) (Rotation, error) {
	request := protocol.RotateRequest{NewCA: options.NewCA, ExpireOldest: options.ExpireOldest}
	used, err := c.Fingerprints(ctx) // if the new secret is among these, an earlier call has made it
	if err != nil {
		return Rotation{}, err
	}
	var last protocol.RotateReply
	lastProgress := time.Now()
	for { // each request advances the rotation as far as the servers have come
		var reply protocol.RotateReply
		if err := c.session.Call(ctx, protocol.RotateSecret, leader.Request{Body: request, Out: &reply}); err != nil {
			return Rotation{}, c.session.Result(explainRotation(err, last))
		}
		if reply.Step == protocol.RotationDone {
			resumed := slices.Contains(used, string(reply.InUse))
			return Rotation{Old: string(reply.Old), New: string(reply.InUse), NewCA: reply.NewCA, Resumed: resumed}, nil
		}
		var waiting []string
		for _, id := range reply.Waiting {
			waiting = append(waiting, string(id))
		}
		if reply.Step != last.Step || !slices.Equal(reply.Waiting, last.Waiting) {
			lastProgress = time.Now()
			if options.Progress != nil {
				options.Progress(reply.Step, waiting)
			}
		}
		if time.Since(lastProgress) > rotationStall {
			return Rotation{}, c.session.Result(dfs.Errorf(dfs.Timeout, "the rotation does not get past the step %s on %s; see the log there, and repeat this", reply.Step, strings.Join(waiting, ", ")))
		}
		request.Old = reply.Old // later requests continue this rotation, and do not start another
		last = reply
		select {
		case <-ctx.Done():
			return Rotation{}, c.session.Result(dfs.Errorf(dfs.Timeout, "the rotation is interrupted; repeat it: %w", ctx.Err()))
		case <-time.After(rotationPoll):
		}
	}
}

// explainRotation adds to an error how far the rotation had come by the last response. An error from before the
// switch to the new secret is returned as it is.
func explainRotation(err error, last protocol.RotateReply) error {
	switch code := dfs.CodeOf(err); {
	case last.InUse == last.Old: // before the switch, or no response yet
		return err
	case code == dfs.Unauthenticated:
		return dfs.Errorf(code, "the credential of this command has ended with the old secret; on a server, 'dfs admin secure status --secret-file DIR/secret' shows whether only %s is left: %w", last.InUse.Short(), err)
	default:
		return dfs.Errorf(code, "the new secret is in use, but the rotation is not complete: %w", err)
	}
}
