package namenode

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
	"github.com/dfs-go/dfs-go/namenode/internal/settings"
)

// auditLinger is how long the audit log goes on after it was turned off, so that it records the request that turned
// it off.
const auditLinger = 5 * time.Second

// appliedSettings hands the settings of the cluster to the parts of a NameNode that work by them.
type appliedSettings struct {
	config          *Config
	audit           *audit.Log
	backupScheduler *backup.Scheduler // may be nil
	member          *member.Self

	ownDownAfter string    // this machine's value of down-after; New has checked that it exceeds SuspectAfter
	auditedAt    time.Time // when the setting audit was last on; only apply uses it
}

func (n *NameNode) openSettings(log *audit.Log) {
	n.applied = &appliedSettings{config: &n.config, audit: log, backupScheduler: n.backupScheduler, member: n.member}
	n.applied.ownDownAfter = n.member.Settings().Text(clusterconfig.DownAfter)
	n.settings = settings.New(settings.Config{
		Backend: n.backend(), Local: n.config.LocalSettings, Check: n.checkSetting, Apply: n.applied.apply,
	})
}

// checkSetting refuses a new value of a setting that is well-formed, but does not fit this cluster.
func (n *NameNode) checkSetting(ctx context.Context, key *clusterconfig.Key, value string) error {
	if key == clusterconfig.Address {
		status, err := n.overview.Status(ctx)
		if err != nil {
			return err
		}
		return checkSharedAddress(value, status)
	}
	if key == clusterconfig.ShardsPerServer {
		l := n.current.Leading()
		if l == nil {
			return api.NotLeader()
		}
		if err := n.member.State.ReadIndex(ctx); err != nil {
			return err
		}
		return l.MaySetPairs(key.Number(value) > 1) // a pair is two shards of one stripe on one server
	}
	if key == clusterconfig.EncryptTraffic && key.Number(value) == 1 {
		var possible bool
		n.machine.Read(func(s *fsm.State) { possible = s.CanEncryptTraffic() })
		if !possible {
			return dfs.Errorf(dfs.Conflict, "encrypt-traffic counts only in a secured cluster of 'dfs server'; give each separate DataNode a -self that begins with https://")
		}
	}
	if key == clusterconfig.DownAfter && time.Duration(key.Number(value)) <= n.config.SuspectAfter {
		return dfs.Errorf(dfs.Invalid, "down-after cannot be %s: it must be longer than suspect-after, which is %s", value, n.config.SuspectAfter)
	}
	return nil
}

// apply passes the settings in force to the member, the backup scheduler and the audit log.
func (a *appliedSettings) apply(snapshot *settings.Snapshot) {
	values := snapshot.InForce
	// Down-after must exceed suspect-after, which is set for each machine. If the cluster's value is too short for
	// this machine, use the machine's own.
	if values.Duration(clusterconfig.DownAfter) <= a.config.SuspectAfter {
		values = values.With(clusterconfig.DownAfter, a.ownDownAfter)
	}
	a.member.SetSettings(values)

	// Delete no backups and no audit records until the state has caught up: the cluster may want more kept than is
	// known here.
	keep, auditSize := math.MaxInt, int64(math.MaxInt64)
	if snapshot.CaughtUp {
		keep = int(values.Number(clusterconfig.BackupKeep))
		auditSize = values.Number(clusterconfig.AuditSize)
	}
	if a.backupScheduler != nil {
		// During the grace period after a change of either setting, the backups from before that change are not
		// removed. Outside a grace period, the time of the change is zero.
		_, keepChangedAt, _ := values.Spared(clusterconfig.BackupKeep)
		_, intervalChangedAt, _ := values.Spared(clusterconfig.BackupInterval)
		lastChange := slices.MaxFunc([]time.Time{keepChangedAt, intervalChangedAt}, time.Time.Compare)
		a.backupScheduler.Spare(lastChange)
		a.backupScheduler.SetSchedule(values.Duration(clusterconfig.BackupInterval), keep)
	}
	if values.Bool(clusterconfig.Audit) {
		a.auditedAt = time.Now()
	}
	auditOn := time.Since(a.auditedAt) < auditLinger
	a.audit.Configure(auditOn, auditSize)
}

// Set gives this NameNode its own value for a setting of the cluster, as a flag does. New validates it.
func (c *Config) Set(key *clusterconfig.Key, text string) {
	values := slices.Clone(c.local().Values)
	values = slices.DeleteFunc(values, func(v health.SettingValue) bool { return v.Key == key.Name })
	local := &health.LocalSettings{Values: append(values, health.SettingValue{Key: key.Name, Value: text})}
	c.LocalSettings = func() *health.LocalSettings { return local }
}

// LocalValues returns the own values of this NameNode, and the defaults of the other settings.
func (c *Config) LocalValues() *clusterconfig.Values { return clusterconfig.LocalValues(c.local()) }

func (c *Config) local() *health.LocalSettings {
	if c.LocalSettings == nil {
		return new(health.LocalSettings)
	}
	return c.LocalSettings()
}

func (c *Config) checkLocalSettings() (faults []error) {
	for _, value := range c.local().Values {
		key, err := clusterconfig.Lookup(value.Key)
		if err == nil {
			_, err = key.Parse(value.Value)
		}
		faults = append(faults, err)
	}
	return faults
}
