package namenode

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/backup"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/settings"
)

// auditLinger is how long the audit log goes on after it was turned off, so that it has that request.
const auditLinger = 5 * time.Second

// appliedSettings hands the settings of the cluster to the parts of a NameNode that work by them.
type appliedSettings struct {
	config    *Config
	audit     *audit.Log
	keeper    *backup.Keeper // may be nil
	chunkSize *atomic.Int64

	duties    atomic.Pointer[leader.Config]
	auditedAt time.Time // when audit was last on; of apply alone
}

func (n *NameNode) openSettings(log *audit.Log) {
	n.applied = &appliedSettings{config: &n.config, audit: log, keeper: n.keeper, chunkSize: &n.chunkSize}
	n.settings = settings.New(settings.Config{
		ID: string(n.config.ID), State: n.proposals, Members: n.memberTargets, Local: n.config.LocalSettings,
		Leads: n.leads, Behind: n.behind, Now: n.clusterTime, Check: n.checkSetting, Apply: n.applied.apply, Logger: n.logger,
	})
}

func (n *NameNode) checkSetting(ctx context.Context, key *clusterconfig.Key, value string) error {
	if key == clusterconfig.Address {
		status, err := n.overview.Status(ctx)
		if err != nil {
			return err
		}
		return checkSharedAddress(value, status)
	}
	if key == clusterconfig.ShardsPerServer {
		l := n.leading()
		if l == nil {
			return api.NotLeader()
		}
		if err := n.proposals.ReadIndex(ctx); err != nil {
			return err
		}
		return l.MaySetPairs(key.Number(value) > 1)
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

func (a *appliedSettings) apply(v *settings.Values) {
	a.duties.Store(a.dutiesBy(v))
	a.chunkSize.Store(v.Number(clusterconfig.ChunkSize))

	// Until the state has caught up, the cluster may want more kept than is known here.
	keep, auditSize := math.MaxInt, int64(math.MaxInt64)
	if v.CaughtUp {
		keep, auditSize = int(v.Number(clusterconfig.BackupKeep)), v.SparingNumber(clusterconfig.AuditSize)
	}
	if a.keeper != nil {
		changed := []time.Time{v.SparedSince(clusterconfig.BackupKeep), v.SparedSince(clusterconfig.BackupInterval)}
		a.keeper.Spare(slices.MaxFunc(changed, time.Time.Compare))
		a.keeper.SetSchedule(time.Duration(v.Number(clusterconfig.BackupInterval)), keep)
	}
	if v.Number(clusterconfig.Audit) == 1 {
		a.auditedAt = time.Now()
	}
	a.audit.Configure(time.Since(a.auditedAt) < auditLinger, auditSize)
}

func (a *appliedSettings) dutiesBy(v *settings.Values) *leader.Config {
	period := func(key *clusterconfig.Key, zero time.Duration) time.Duration {
		if d := time.Duration(v.SparingNumber(key)); d != 0 {
			return d
		}
		return zero
	}
	c := a.config.Config
	c.TrashExpiry = cmp.Or(time.Duration(v.Number(clusterconfig.TrashExpiry)), c.TrashExpiry)
	if trash := v.Setting(clusterconfig.TrashExpiry); trash.Earlier != "" {
		earlier := time.Duration(clusterconfig.TrashExpiry.Number(trash.Earlier))
		c.SparedTrash = leader.Sparing{Earlier: earlier, Since: v.SparedSince(clusterconfig.TrashExpiry), Until: trash.SparedUntil}
	}
	c.MaxRetention = period(clusterconfig.MaxRetention, c.MaxRetention)
	c.UploadExpiry = period(clusterconfig.UploadExpiry, c.UploadExpiry)
	c.TrimDelay = period(clusterconfig.TrimDelay, c.TrimDelay)
	c.RecodeAfter = period(clusterconfig.RecodeAfter, c.RecodeAfter)
	c.ReclaimGrace = period(clusterconfig.ReclaimGrace, AtOnce)
	c.ForgetAfter = period(clusterconfig.ForgetAfter, Never)
	c.FinalizeAfter = period(clusterconfig.FinalizeAfter, ByHand)
	c.UndoInterval = time.Duration(v.Number(clusterconfig.UndoInterval))
	c.UndoKeep = int(v.Number(clusterconfig.UndoKeep))
	c.NoBalance = v.Number(clusterconfig.Balance) == 0
	if down := period(clusterconfig.DownAfter, c.DownAfter); down > c.SuspectAfter {
		c.DownAfter = down
	}
	return &c
}

// settingsOfFields returns the fields that differ from the defaults of the cluster, for a program
// that gives no LocalSettings. The defaults of c are filled in.
func (c *Config) settingsOfFields() *health.LocalSettings {
	local := new(health.LocalSettings)
	for _, field := range []struct {
		key   *clusterconfig.Key
		value time.Duration
	}{
		{clusterconfig.BackupInterval, c.BackupInterval}, {clusterconfig.DownAfter, c.DownAfter}, {clusterconfig.FinalizeAfter, c.FinalizeAfter},
		{clusterconfig.ForgetAfter, c.ForgetAfter}, {clusterconfig.MaxRetention, c.MaxRetention}, {clusterconfig.ReclaimGrace, c.ReclaimGrace},
		{clusterconfig.RecodeAfter, c.RecodeAfter}, {clusterconfig.TrashExpiry, c.TrashExpiry}, {clusterconfig.TrimDelay, c.TrimDelay},
		{clusterconfig.UploadExpiry, c.UploadExpiry},
	} {
		explicit := field.key == clusterconfig.ReclaimGrace && c.ExplicitGrace
		if explicit || int64(field.value) != field.key.Number(field.key.Default) {
			field.key.Declare(local, max(field.value, 0).String()) // AtOnce, Never and ByHand are written 0
		}
	}
	if int64(c.BackupKeep) != clusterconfig.BackupKeep.Number(clusterconfig.BackupKeep.Default) {
		clusterconfig.BackupKeep.Declare(local, strconv.Itoa(c.BackupKeep))
	}
	if c.AuditSize != audit.DefaultSize {
		clusterconfig.AuditSize.Declare(local, strconv.FormatInt(c.AuditSize, 10))
	}
	if c.AuditFile != "" {
		clusterconfig.Audit.Declare(local, "true")
	}
	if c.NoBalance {
		clusterconfig.Balance.Declare(local, "false")
	}
	return local
}
