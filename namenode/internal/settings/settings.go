package settings

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

const (
	refreshInterval = time.Second
	// catchUpRounds is how many refreshes in a row must find a follower up to date. One that is
	// still being sent the log may seem so between two batches.
	catchUpRounds = 3
)

// Config is a NameNode, as far as its settings need it.
type Config struct {
	api.Backend
	Local func() *health.LocalSettings // of this NameNode; never nil
	// Check refuses a canonical value that does not fit the settings of this machine, or the nodes of the cluster.
	Check func(ctx context.Context, key *clusterconfig.Key, value string) error
	// Apply puts values into force. It is called about once a second, never concurrently.
	Apply func(*Snapshot)
}

// Snapshot is the settings at one moment, with their sources. It does not change.
type Snapshot struct {
	protocol.ConfigReply
	// CaughtUp says that this NameNode's state has been up to date at some time since the start. Complete says that
	// the other NameNodes have reported, too. Until then, a value that keeps data longer may be unknown.
	CaughtUp, Complete bool

	// InForce is the values that this NameNode uses.
	InForce *clusterconfig.Values
}

// Setting returns the setting with a key.
func (v *Snapshot) Setting(key *clusterconfig.Key) *health.Setting {
	return &v.Settings[slices.Index(clusterconfig.Keys, key)]
}

// Settings keeps the cluster's settings in force on this NameNode. It is safe for concurrent use.
type Settings struct {
	config  Config
	current atomic.Pointer[Snapshot]
	writing iolock.Mutex // held while a change is proposed

	mu             sync.Mutex                                   // guards what follows
	reports        map[clusterconfig.Node]*health.LocalSettings // from the latest status; nil while none is usable
	upToDateRounds int                                          // see recordProgress
}

// New applies the settings as far as they are known. Run keeps them up to date.
func New(config Config) *Settings {
	s := &Settings{config: config}
	s.refresh()
	return s
}

// Current returns the values that were last applied.
func (s *Settings) Current() *Snapshot { return s.current.Load() }

// Run follows the state until ctx ends. While this NameNode leads, it stores what nodes report.
func (s *Settings) Run(ctx context.Context) {
	_ = leader.Every(ctx, refreshInterval, func() { // ends with ctx alone
		s.recordProgress(!s.config.Behind())
		s.refresh()
		if s.config.Leads() {
			s.StoreReports(ctx)
		}
	})
}

// StoreReports has the leader store what the nodes have reported, itself included. Run repeats what fails.
func (s *Settings) StoreReports(ctx context.Context) {
	noChange := func(t clusterconfig.Table) clusterconfig.Table { return t }
	if err := s.store(ctx, noChange); err != nil {
		s.config.Logger.Debug("the settings of the nodes are stored later", "error", err)
	}
}

// recordProgress counts the refreshes in a row at which the state was up to date. Once the count has reached
// catchUpRounds, it stays there.
func (s *Settings) recordProgress(upToDate bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.upToDateRounds == catchUpRounds: // caught up for good
	case upToDate:
		s.upToDateRounds++
	default:
		s.upToDateRounds = 0
	}
}

// Lead marks the state as caught up, forgets the nodes' reports, and applies the settings anew. A new leader calls
// it once its state is up to date, before it begins its tasks.
func (s *Settings) Lead() {
	s.mu.Lock()
	s.upToDateRounds = catchUpRounds
	s.reports = nil // they may be older than the stored table
	s.mu.Unlock()
	s.refresh()
}

// Observe takes the nodes' reports of their local settings from a status. It adds to the status the settings that
// differ between nodes, and those that are spared: recently changed to keep less, so that the earlier value still
// applies to older data.
func (s *Settings) Observe(status *health.Status) {
	reports := make(map[clusterconfig.Node]*health.LocalSettings)
	for _, n := range status.NameNodes {
		if n.Settings != nil {
			reports[clusterconfig.Node{Role: clusterconfig.NameNode, ID: n.ID}] = n.Settings
		}
	}
	for _, n := range status.DataNodes {
		if n.Server != nil && n.Server.Settings != nil {
			reports[clusterconfig.Node{Role: clusterconfig.Server, ID: n.ID}] = settingsOf(n.Server)
		}
	}
	s.mu.Lock()
	s.reports = reports
	// Only the leader's own status names a leader. A follower asks the nodes less often, so its reports may be older
	// than the stored table.
	if status.Leader == "" {
		s.reports = nil
	}
	s.mu.Unlock()
	values := s.refresh()
	status.Unheard = values.Unheard
	status.Addresses = clusterconfig.Hosts(values.Setting(clusterconfig.Address).Value)
	for _, setting := range values.Settings {
		if setting.Differs {
			status.Settings = append(status.Settings, setting)
		}
		if key, err := clusterconfig.Lookup(setting.Key); err == nil && setting.Earlier != "" {
			status.Spared = append(status.Spared, health.SparedSetting{
				Key: setting.Key, Value: setting.Value, Earlier: setting.Earlier, Until: setting.SparedUntil, Loss: key.Loss(setting.Earlier, setting.Value),
			})
		}
	}
}

// settingsOf returns the local settings of a server, with its flag --voters among them. The flag is left out if it
// has its default, since every server reports a value, and if it is 0, which says only that this server does not vote.
func settingsOf(server *health.Server) *health.LocalSettings {
	local := &health.LocalSettings{Values: slices.Clone(server.Settings.Values)}
	if voters := strconv.Itoa(server.Voters); server.Voters > 0 && voters != clusterconfig.Voters.Default {
		clusterconfig.Voters.Declare(local, voters)
	}
	return local
}

// view is the table of settings at one moment.
type view struct {
	stored   clusterconfig.Table // as the replicated state has it
	updated  clusterconfig.Table // stored, with the latest reports merged in
	revision uint64              // of stored
	unheard  []string            // members without a row in updated
	encrypts bool                // the state says that chunk traffic is encrypted
}

// readView reads the stored table and merges the reports into it: those of all nodes on the leader, and only this
// NameNode's own on a follower. The caller holds mu.
func (s *Settings) readView() (v view) {
	members, err := s.config.MemberTargets()
	membersUnknown := err != nil || len(members) == 0 // then no NameNode's row is dropped
	reports := map[clusterconfig.Node]*health.LocalSettings{}
	if s.config.Leads() {
		maps.Copy(reports, s.reports)
	}
	own := clusterconfig.Node{Role: clusterconfig.NameNode, ID: string(s.config.ID)}
	reports[own] = s.config.Local()
	s.config.State.Read(func(state *fsm.State) {
		v.stored, v.revision = state.Config()
		v.encrypts = state.EncryptsTraffic()
		exists := func(node clusterconfig.Node) bool {
			if node.Role == clusterconfig.Server {
				_, known := state.Node(dfs.NodeID(node.ID))
				return known
			}
			isMember := slices.ContainsFunc(members, func(m protocol.Target) bool { return string(m.ID) == node.ID })
			return node == own || isMember || membersUnknown
		}
		v.updated = v.stored.Update(reports, exists)
	})
	// Inherit keeps a value that deletes less after the node that reported it has dropped it. EndSparing drops the
	// earlier values that no longer apply to older data; see Observe.
	v.updated = v.updated.Inherit(v.stored).EndSparing(s.config.ClusterTime())
	for _, m := range members {
		if !v.updated.Reported(string(m.ID)) {
			v.unheard = append(v.unheard, string(m.ID))
		}
	}
	return v
}

// refresh resolves the settings from the state and the latest reports, puts them into force, and logs changes.
func (s *Settings) refresh() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.readView()
	values := &Snapshot{
		Settings: v.updated.ResolveAll(), Unheard: v.unheard,
		CaughtUp: s.upToDateRounds == catchUpRounds,
	}
	// Show whether traffic is really encrypted. The configured value has no effect for separate daemons, nor before an
	// upgrade is finalized.
	values.Setting(clusterconfig.EncryptTraffic).Value = strconv.FormatBool(v.encrypts)
	values.InForce = clusterconfig.ValuesOn(string(s.config.ID), s.config.Local(), values.Settings)
	values.Complete = values.CaughtUp && s.reports != nil && len(v.unheard) == 0
	s.config.Apply(values)
	before := s.current.Swap(values)
	s.config.SetSettingsComplete(values.Complete)
	for i, after := range values.Settings {
		if before != nil && before.Settings[i].Value != after.Value {
			s.config.Logger.Info("a setting of the cluster has changed",
				"key", after.Key, "value", after.Value, "source", after.Source)
		}
	}
	return values
}

// store writes the table with the latest reports and a change, unless the state has it already.
func (s *Settings) store(ctx context.Context, change func(clusterconfig.Table) clusterconfig.Table) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	v := s.readView()
	s.mu.Unlock()
	next := change(v.updated)
	if slices.Equal(next, v.stored) {
		return nil
	}
	if len(next) > dfs.MaxConfigValues {
		return dfs.Errorf(dfs.TooLarge, "the nodes have over %d values of settings; remove them from their config files", dfs.MaxConfigValues)
	}
	_, err := s.config.State.Propose(ctx, &fsm.SetConfig{Revision: v.revision, Values: next}, fsm.RequestInfo{})
	return err
}

// Endpoints returns the API routes that this package serves.
func (s *Settings) Endpoints() []api.Endpoint {
	return []api.Endpoint{{Route: protocol.GetConfig, Serve: s.get}, {Route: protocol.SetConfig, Serve: s.set}}
}

func (s *Settings) get(c *api.Request) (api.Reply, error) {
	if err := s.config.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	return api.OK(s.refresh().ConfigReply), nil
}

func (s *Settings) set(c *api.Request) (api.Reply, error) {
	var request protocol.ConfigRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	key, value, err := s.parse(c.Context(), request)
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = key.Name + "=" + value
	// store proposes nothing if the state has the value already, so make sure that the state is not stale.
	if err := s.config.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	err = s.store(c.Context(), func(t clusterconfig.Table) clusterconfig.Table {
		// Spare keeps the earlier value for older data, if the new value would keep less.
		return t.Set(key, value, request.OverrideFiles).Spare(key, t, s.config.ClusterTime())
	})
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(s.refresh().ConfigReply), nil
}

// parse checks a request, and returns its key and its canonical value. The value is "" to unset the key.
func (s *Settings) parse(ctx context.Context, request protocol.ConfigRequest) (*clusterconfig.Key, string, error) {
	key, err := clusterconfig.Lookup(request.Key)
	if err != nil {
		return nil, "", err
	}
	if request.Unset {
		if request.Value != "" || request.OverrideFiles {
			return nil, "", dfs.Errorf(dfs.Invalid, "unset takes neither a value nor override_files")
		}
		if key == clusterconfig.ShardsPerServer { // unsetting returns to the default, which may not fit the cluster
			return key, "", s.config.Check(ctx, key, key.Default)
		}
		return key, "", nil
	}
	value, err := key.Parse(request.Value)
	if err != nil {
		return nil, "", err
	}
	return key, value, s.config.Check(ctx, key, value)
}
