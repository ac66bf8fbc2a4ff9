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
	// CaughtUp says that the state has been up to date since the start, and Complete that the other
	// NameNodes have reported, too. Until then a value that deletes less may be unknown.
	CaughtUp, Complete bool

	// InForce is what this NameNode works by.
	InForce *clusterconfig.Values
}

// Setting returns the setting with a key.
func (v *Snapshot) Setting(key *clusterconfig.Key) *health.Setting {
	return &v.Settings[slices.Index(clusterconfig.Keys, key)]
}

// Settings is safe for concurrent use.
type Settings struct {
	config  Config
	current atomic.Pointer[Snapshot]
	writing iolock.Mutex // held while a change is proposed

	mu       sync.Mutex                                   // guards what follows
	reports  map[clusterconfig.Node]*health.LocalSettings // in the latest status; nil while there is none that counts
	upToDate int                                          // refreshes in a row, up to catchUpRounds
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
	if err := s.store(ctx, func(t clusterconfig.Table) clusterconfig.Table { return t }); err != nil {
		s.config.Logger.Debug("the settings of the nodes are stored later", "error", err)
	}
}

// recordProgress counts the refreshes in a row at which the state was up to date. Once the count has reached
// catchUpRounds, it stays there.
func (s *Settings) recordProgress(upToDate bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.upToDate == catchUpRounds: // caught up for good
	case upToDate:
		s.upToDate++
	default:
		s.upToDate = 0
	}
}

// Lead is called by a new leader, whose state is up to date, before it begins its tasks.
func (s *Settings) Lead() {
	s.mu.Lock()
	s.upToDate = catchUpRounds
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
	if status.Leader == "" { // the table is newer: a follower asks less often than its leader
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

// settingsOf adds --voters to the local settings of a server. A server always has that flag, so
// its default counts as no value; and 0 says only that this server takes no vote.
func settingsOf(server *health.Server) *health.LocalSettings {
	local := &health.LocalSettings{Values: slices.Clone(server.Settings.Values)}
	if voters := strconv.Itoa(server.Voters); server.Voters > 0 && voters != clusterconfig.Voters.Default {
		clusterconfig.Voters.Declare(local, voters)
	}
	return local
}

// view is the stored table, and what it should be by the latest reports.
type view struct {
	stored, table clusterconfig.Table
	revision      uint64   // of stored
	unheard       []string // members without a row in the table
	encrypts      bool     // chunk traffic
}

// look returns the view. The caller holds mu.
func (s *Settings) look() (v view) {
	members, err := s.config.MemberTargets()
	reports := map[clusterconfig.Node]*health.LocalSettings{}
	if s.config.Leads() {
		maps.Copy(reports, s.reports)
	}
	own := clusterconfig.Node{Role: clusterconfig.NameNode, ID: string(s.config.ID)}
	reports[own] = s.config.Local()
	s.config.State.Read(func(state *fsm.State) {
		v.stored, v.revision = state.Config()
		v.encrypts = state.EncryptsTraffic()
		// The function tells which nodes still exist. While the members are unknown, all NameNodes are taken to.
		v.table = v.stored.Update(reports, func(node clusterconfig.Node) bool {
			if node.Role == clusterconfig.Server {
				_, exists := state.Node(dfs.NodeID(node.ID))
				return exists
			}
			unknown := err != nil || len(members) == 0
			return node == own || unknown || slices.ContainsFunc(members, func(m protocol.Target) bool { return string(m.ID) == node.ID })
		})
	})
	// EndSparing drops the earlier values that no longer apply to older data; see Observe.
	v.table = v.table.Inherit(v.stored).EndSparing(s.config.ClusterTime())
	for _, m := range members {
		if !v.table.Reported(string(m.ID)) {
			v.unheard = append(v.unheard, string(m.ID))
		}
	}
	return v
}

// refresh resolves the settings from the state and the latest reports, puts them into force, and logs changes.
func (s *Settings) refresh() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := s.look()
	values := &Snapshot{
		Settings: v.table.ResolveAll(), Unheard: v.unheard,
		CaughtUp: s.upToDate == catchUpRounds,
	}
	// The setting does not count for separate daemons, nor before an upgrade is finalized.
	values.Setting(clusterconfig.EncryptTraffic).Value = strconv.FormatBool(v.encrypts)
	values.InForce = clusterconfig.ValuesOn(string(s.config.ID), s.config.Local(), values.Settings)
	values.Complete = values.CaughtUp && s.reports != nil && len(v.unheard) == 0
	s.config.Apply(values)
	before := s.current.Swap(values)
	s.config.SetSettingsComplete(values.Complete)
	for i, now := range values.Settings {
		if before != nil && before.Settings[i].Value != now.Value {
			s.config.Logger.Info("a setting of the cluster has changed", "key", now.Key, "value", now.Value, "source", now.Source)
		}
	}
	return values
}

// store writes the table with the latest reports and a change, unless the state has it already.
func (s *Settings) store(ctx context.Context, change func(clusterconfig.Table) clusterconfig.Table) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	s.mu.Lock()
	v := s.look()
	s.mu.Unlock()
	next := change(v.table)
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
	if err := s.config.State.ReadIndex(c.Context()); err != nil { // it may find nothing to propose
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

// parse returns the canonical value of a request, "" to unset the key.
func (s *Settings) parse(ctx context.Context, request protocol.ConfigRequest) (*clusterconfig.Key, string, error) {
	key, err := clusterconfig.Lookup(request.Key)
	if err != nil {
		return nil, "", err
	}
	if request.Unset {
		if request.Value != "" || request.OverrideFiles {
			return nil, "", dfs.Errorf(dfs.Invalid, "unset takes neither a value nor override_files")
		}
		if key == clusterconfig.ShardsPerServer { // its default may not fit either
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
