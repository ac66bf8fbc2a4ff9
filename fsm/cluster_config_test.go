package fsm

import (
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestAnUpgradeKeepsTheFormatOfScheduledBackups(t *testing.T) {
	key := clusterconfig.BackupCompress
	others := []dfs.ConfigValue{{Key: "audit", Value: "true"}, {Key: "voters", Value: "5"}}
	for name, c := range map[string]struct {
		from, to uint64
		stored   []dfs.ConfigValue
		want     string
	}{
		"a new cluster":                     {AccessLevel, MaxLevel, nil, "true"},
		"from 0.8.0":                        {dfs.ConfigLevel, MaxLevel, nil, "false"},
		"from 0.9.0":                        {dfs.ConvergenceLevel, MaxLevel, others, "false"},
		"from 0.9.0, with the setting":      {dfs.ConvergenceLevel, MaxLevel, []dfs.ConfigValue{{Key: key.Name, Value: "true"}}, "true"},
		"from 0.9.0 to 0.10.0, as it was":   {dfs.ConvergenceLevel, dfs.MendingLevel, nil, "true"},
		"from 0.10.0, which has compressed": {dfs.MendingLevel, MaxLevel, others, "true"},
	} {
		r := newRig(t)
		r.raiseTo(c.from)
		if c.stored != nil {
			r.must(&SetConfig{Values: c.stored})
		}
		r.raiseTo(c.to)
		values, _ := restored(t, r.m).Freeze().Config()
		if got := clusterconfig.Table(values).Resolve(key).Value; got != c.want || len(values) < len(c.stored) {
			t.Errorf("%s: %s is %s, want %s; the settings are %v", name, key.Name, got, c.want, values)
		}
	}
}

func TestLevel13HasNoSettingForThePurge(t *testing.T) {
	r := newRig(t)
	r.raiseTo(dfs.MendingLevel)
	for _, level := range []uint64{dfs.Level011, dfs.Level012} {
		r.raiseTo(level)
		values, _ := restored(t, r.m).Freeze().Config()
		if slices.Contains(values, keptTrash) != (level == dfs.Level011) {
			t.Errorf("at level %d the settings are %v", level, values)
		}
	}
}

func TestWhichClustersEncryptTheirTraffic(t *testing.T) {
	servers, secured, finalize := new(MarkServers), new(RequireCredentials), &RaiseLevel{Level: dfs.Level012}
	off := &SetConfig{Values: clusterconfig.Table(nil).Set(clusterconfig.EncryptTraffic, "false", false)}
	for name, c := range map[string]struct {
		commands []Command
		want     bool
	}{
		"a new cluster of servers":             {[]Command{secured, finalize, servers}, true},
		"separate daemons":                     {[]Command{secured, finalize}, false},
		"servers that are still open":          {[]Command{finalize, servers}, false},
		"servers that are secured later":       {[]Command{finalize, servers, secured}, true},
		"an upgrade that is not finalized":     {[]Command{secured, servers}, false},
		"a finalized upgrade":                  {[]Command{secured, servers, finalize}, true},
		"turned off before the finalization":   {[]Command{secured, servers, off, finalize}, false},
		"turned off":                           {[]Command{secured, servers, finalize, off}, false},
		"turned off, and unset":                {[]Command{secured, servers, finalize, off, &SetConfig{Revision: 1}}, true},
		"encrypted by 0.11.0, and still open":  {[]Command{servers, new(EncryptTraffic), finalize}, true},
		"encrypted by 0.11.0, and not final":   {[]Command{secured, servers, new(EncryptTraffic), off}, true},
		"encrypted by 0.11.0, then turned off": {[]Command{secured, servers, new(EncryptTraffic), finalize, off}, false},
	} {
		r := newRig(t)
		r.raiseTo(dfs.Level011)
		for _, command := range c.commands {
			r.must(command)
		}
		if got := restored(t, r.m).Freeze().EncryptsTraffic(); got != c.want || r.m.Policy().Encrypted != c.want {
			t.Errorf("%s: the traffic is encrypted: %t", name, got)
		}
	}
}
