package namespace

import (
	"cmp"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// A storage policy is a directory's settings for redundancy (replicas or an erasure code), compression and
// deduplication. It holds for all below that directory, unless a deeper one overrides it.

// defaultReplication returns the replication for an upload whose request names none. A new file gets the replication
// of the storage policy at its path, or the constant dfs.DefaultReplication if there is no policy.
//
// New content for an existing file (by inode, or appended) always gets the constant. That is the file's present
// replication, because a client names any other value in its request (upload.KeptReplication).
func (n *Namespace) defaultReplication(path dfs.Path, conditions *dfs.Conditions) (replication int) {
	replication = dfs.DefaultReplication
	byInode := conditions != nil && conditions.Inode != 0
	if path.IsZero() || byInode {
		return replication
	}
	if conditions != nil && conditions.Object != nil {
		path = dfs.KeyPath(path, conditions.Object.Key)
	}
	n.State.Read(func(s *fsm.State) {
		policy := s.PolicyAt(path)
		if policy == nil {
			return
		}
		_, err := s.Stat(path)
		appendsToExisting := err == nil && conditions != nil && conditions.Append
		if !appendsToExisting {
			replication = policy.Redundancy().Replication()
		}
	})
	return replication
}

// enterPolicy checks that the caller has a right at a path, takes the slot for full scans (enterSurvey), and returns
// a current, frozen state. The caller must call leave.
func (n *Namespace) enterPolicy(c *api.Request, right dfs.Right, path dfs.Path) (l *leader.Leader, state *fsm.State, leave func(), err error) {
	if l = n.Leading(); l == nil {
		return nil, nil, nil, api.NotLeader()
	}
	permitted := func(v fsm.View, s *fsm.State) error {
		_, err := s.Stat(path)
		return cmp.Or(v.Authorize(right, path), err)
	}
	if err := n.State.Confirmed(c.Context(), func() error { return n.State.ReadAs(c.By, permitted) }); err != nil {
		return nil, nil, nil, err
	}
	if leave, err = n.enterSurvey(c); err != nil {
		return nil, nil, nil, err
	}
	if err := n.State.ReadIndex(c.Context()); err != nil {
		leave()
		return nil, nil, nil, err
	}
	return l, n.State.Freeze(), leave, nil
}

func (n *Namespace) getPolicy(c *api.Request) (api.Reply, error) {
	path, err := c.Path()
	if err != nil {
		return api.Reply{}, err
	}
	l, state, leave, err := n.enterPolicy(c, dfs.RightRead, path)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave()
	return api.OK(policyReply(c, l, state, path)), nil
}

// policyReply describes the policy at a path: its settings with the directories that they come from, the space that
// the files there take, and their margin, which is how many more DataNodes may be lost.
func policyReply(c *api.Request, l *leader.Leader, state *fsm.State, path dfs.Path) protocol.PolicyReply {
	sources := make(map[string]string) // for each setting, the deepest directory that sets it
	state.Policies(path, func(depth int, own dfs.StoragePolicy) {
		for name := range own {
			sources[name] = "/" + strings.Join(path.Names()[:depth], "/")
		}
	})
	policy := state.PolicyAt(path)
	account := l.Stripes.Account(state, path, policy.Redundancy())
	reply := protocol.PolicyReply{
		Path: c.Shown(path.String()),

		// account.InUse is the redundancy that fits the cluster now, but most bytes may still be in narrower stripes.
		// The reply describes what most bytes have, which is account.Prevailing. The two differ only in their data
		// shards, and Replication depends only on the parity, so it is the same for both.
		InUse:       account.Prevailing.String(),
		Cost:        account.Prevailing.Cost(),
		Replication: account.InUse.Replication(),
		DataNodes:   account.DataNodes,
		Spare:       max(0, account.DataNodes-account.Prevailing.Width()),

		Bytes:   account.Bytes,
		Coded:   account.Coded,
		Stored:  account.Stored,
		Waiting: append(account.Waiting, repair.Waiting(state, path)...),
		Margin:  repair.WorstMargin(state, path),

		// A pair is two shards of one stripe on different disks of one DataNode.
		Pairs:     account.Pairs,
		PairBytes: account.PairBytes,
		Choices:   account.Choices,
	}
	if account.Pairs { // the prevailing redundancy at this path makes pairs
		reply.ServerLosses = striping.PairLosses
	}
	// If the cluster allows pairs or ever did (Used), report the margin in disks too.
	if clusterView := l.Pairs(state); clusterView.Used && reply.Margin != nil {
		// diskMargin is not nil: like Margin, it is nil only if the path has no data in this frozen state.
		diskMargin := repair.WorstDiskMargin(state, path, &clusterView)
		reply.DiskMargin = new(clusterView.Promise(state.Nodes(), *reply.Margin, *diskMargin))
	}
	saved := state.SavingsAt(path)
	reply.SavedByCompression, reply.SavedByDedup = saved.Compression, saved.Dedup
	if scope, ok := state.ScopeAt(path); ok { // deduplication is on, but finds matches only for an authorized caller
		view, err := state.As(c.By)
		reply.NoMatches = err != nil || view.AuthorizeScope(scope) != nil
	}
	for _, name := range dfs.SettingNames() {
		setting := protocol.PolicySetting{Name: name, Value: policy.Value(name), Default: sources[name] == ""}
		if !setting.Default {
			setting.Source = c.Shown(sources[name])
		}
		reply.Settings = append(reply.Settings, setting)
	}
	return reply
}

// setPolicy changes the storage policy of a directory.
func (n *Namespace) setPolicy(c *api.Request) (api.Reply, error) {
	var request protocol.PolicyRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	path, err := c.ParsePath(request.Path)
	set, bad := dfs.NewStoragePolicy(request.Set)
	if err := cmp.Or(err, bad); err != nil {
		return api.Reply{}, err
	}
	l, state, leave, err := n.enterPolicy(c, dfs.RightWrite, path)
	if err != nil {
		return api.Reply{}, err
	}
	defer leave() // the slot keeps two requests from changing one directory from the same state
	entry, err := state.Stat(path)
	if err == nil && !entry.Directory {
		err = dfs.Errorf(dfs.NotDirectory, "%s is not a directory, and only directories have storage policies; 'dfs setrep' sets the replication of a file", c.Shown(path.String()))
	}
	if err != nil {
		return api.Reply{}, err
	}
	if set[dfs.SettingRedundancy] != "" {
		if err := checkRedundancy(set.Redundancy(), l.Stripes.Account(state, path, set.Redundancy()), request.AllowWeaker); err != nil {
			return api.Reply{}, err
		}
	}
	if !request.Inherit { // keep the directory's other settings
		own, _ := entry.Attributes.StoragePolicy() // an unreadable policy counts as none
		set = set.Over(own)
	}
	// Apply removes attributes before it sets any, so this replaces the policy, or deletes it if no setting is left.
	command := &fsm.SetAttributes{Path: path, Remove: []string{dfs.AttrStorage}}
	if len(set) > 0 {
		if command.Set, err = dfs.NewAttributes(map[string]string{dfs.AttrStorage: set.String()}); err != nil {
			return api.Reply{}, err
		}
	}
	if _, err := n.State.Propose(c.Context(), command, c.RequestInfo()); err != nil {
		return api.Reply{}, err
	}
	l.Stripes.Changed()
	more := false
	if request.Inherit || request.Set[dfs.SettingRedundancy] != "" { // the redundancy may have changed
		if more, err = applyPolicy(c, l, path, request.AllowWeaker); err != nil {
			return api.Reply{}, err
		}
	}
	reply := policyReply(c, l, n.State.Freeze(), path)
	reply.Applied, reply.More = true, more
	return api.OK(reply), nil
}

// applyPolicy gives the existing files below dir the replication of the policy. It lowers a replication only if lower
// is set. More says that some files are left.
func applyPolicy(c *api.Request, l *leader.Leader, dir dfs.Path, lower bool) (more bool, err error) {
	mode := fsm.RaiseToDirectory
	if lower {
		mode = fsm.MatchDirectory
	}
	more, err = l.Policies.Apply(c.Context(), fsm.RequestInfo{By: c.By}, dir, mode)
	if err != nil {
		return false, dfs.Errorf(dfs.CodeOf(err), "the policy is set, but not every file has its replication yet; set it again: %w", err)
	}
	return more, nil
}

// withReplication returns what to propose for a BeginUpload or a PutFile. If the request has named a replication, that
// may be a variant of the command, which marks the replication as the file's own and not that of the storage policy.
func (n *Namespace) withReplication(command fsm.Command, named *int) fsm.Command {
	if named != nil {
		n.State.Read(func(s *fsm.State) { command = s.WithNamedReplication(command) })
	}
	return command
}

// checkRedundancy refuses a redundancy that the cluster cannot keep, or that would weaken files.
func checkRedundancy(r dfs.Redundancy, account striping.Account, allowWeaker bool) error {
	if account.DataNodes < r.Replication() {
		return dfs.Errorf(dfs.Invalid, "redundancy %s is to survive the loss of %d DataNodes, which takes %d at least, and %d are in service: add DataNodes or ask for less",
			r, r.Parity, r.Replication(), account.DataNodes)
	}
	var all, weakened int64 // bytes of the files that follow the policy, and of those that would lose replicas
	highest := 0            // the highest replication of a file that would lose replicas; 0 if there is none
	for replication, bytes := range account.Sizes {
		all += bytes
		if replication > r.Replication() {
			weakened += bytes
			highest = max(highest, replication)
		}
	}
	if highest > 0 && !allowWeaker {
		return dfs.Because(dfs.Weaker, dfs.Errorf(dfs.Conflict, "with redundancy %s, files of %s would survive the loss of only %d DataNodes, not of up to %d as now: pass --allow-weaker if that is meant",
			r, health.Size(weakened), r.Parity, highest-1))
	}
	if account.Bytes == 0 {
		return nil
	}
	// A cost is the bytes on disk for each byte of data.
	oldCost := float64(account.Stored) / float64(account.Bytes)
	newCost := account.InUse.Cost()
	affected := min(all, account.Bytes) // all counts a shared chunk once for each of its files
	if more := int64(float64(affected) * (newCost - oldCost)); more > account.Free {
		return dfs.Errorf(dfs.NoSpace, "redundancy %s would take %s more on this cluster, and %s are free: add a DataNode or a disk, or delete files",
			r, health.Size(more), health.Size(account.Free))
	}
	return nil
}
