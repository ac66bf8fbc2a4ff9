package namespace

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
)

func (n *Namespace) createBucket(c *calls.Call) (calls.Reply, error) {
	var request protocol.CreateBucketRequest
	if err := c.Decode(&request); err != nil {
		return calls.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	if err != nil {
		return calls.Reply{}, err
	}
	_, err = n.State.Propose(c.Context(), &fsm.CreateBucket{Path: path, Attributes: request.Attributes, Ownership: request.Ownership, ACL: request.ACL}, c.Asked())
	return calls.Created(protocol.PathReply{Path: c.Shown(path.String())}), err
}

func (n *Namespace) getBucketAccess(c *calls.Call) (calls.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return calls.Reply{}, err
	}
	var reply protocol.BucketAccessReply
	err = n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) (err error) {
		reply.Owner, reply.Ownership, reply.Value, err = v.BucketAccess(path, iam.Setting(c.Query.Get(protocol.QuerySetting)))
		return err
	})
	return calls.OK(reply), err
}

func (n *Namespace) setBucketAccess(c *calls.Call) (calls.Reply, error) {
	var request protocol.BucketAccessRequest
	if err := c.Decode(&request); err != nil {
		return calls.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	if err != nil {
		return calls.Reply{}, err
	}
	command := &fsm.SetBucketAccess{Path: path, Setting: iam.Setting(request.Setting), Value: request.Value}
	if len(command.Value) > iam.MaxSetting {
		return calls.Reply{}, dfs.Errorf(dfs.TooLarge, "a setting of a bucket has at most %d bytes", iam.MaxSetting)
	}
	if command.Setting == iam.SettingPolicy && !c.Mode.HasSecret() {
		if policy, _ := iam.ParseBucketPolicy(command.Value, path.Name()); policy.HasDeny() { // Apply names other faults
			return calls.Reply{}, dfs.Errorf(dfs.Invalid, "the cluster has no keys, so everybody may do everything and a deny would bind nobody; secure it first")
		}
	}
	_, err = n.State.Propose(c.Context(), command, c.Asked())
	return calls.OK(protocol.PathReply{Path: c.Shown(path.String())}), err
}
