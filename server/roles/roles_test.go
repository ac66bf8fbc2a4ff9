package roles

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode"
)

func TestShiftedClock(t *testing.T) {
	if config, _, err := loggingTo(io.Discard).LoadNameNode(Source{}, namenode.Config{}); err != nil || time.Since(config.Now()).Abs() > time.Hour {
		t.Errorf("the clock without the variable: %v", err)
	}
	var log bytes.Buffer
	c := loggingTo(&log)
	t.Setenv(clockVariable, "-87600h")
	config, _, err := c.LoadNameNode(Source{}, namenode.Config{})
	if err != nil || config.Now().After(time.Now().Add(-87599*time.Hour)) {
		t.Errorf("the clock: %v", err)
	}
	if config, _, err := c.LoadDataNode(Source{}, datanode.Config{}); err != nil || config.Now().After(time.Now().Add(-87599*time.Hour)) {
		t.Errorf("the clock of a DataNode: %v", err)
	}
	if !strings.Contains(log.String(), "[WARN]") || !strings.Contains(log.String(), clockVariable) {
		t.Errorf("no warning: %q", log.String())
	}
	t.Setenv(clockVariable, "tomorrow")
	if _, _, err := c.LoadNameNode(Source{}, namenode.Config{}); err == nil || !strings.Contains(err.Error(), clockVariable) {
		t.Errorf("not a duration: %v", err)
	}
}

func TestDaemonFlagsReachTheConfiguration(t *testing.T) {
	c := loggingTo(io.Discard)
	n, _, err := c.LoadNameNode(Source{Args: strings.Fields(`-id=nn2 -addr=:1 -meta-dir m -raft-addr=127.0.0.1:2 -advertise=http://h:3 -heartbeat-timeout=2s
		-election-timeout 3s -snapshot-threshold 10 -snapshot-interval 4s -trailing-logs 20 -suspect-after 5s -down-after 7s -upload-expiry 8s -reclaim-grace 9s -trim-delay 11s -forget-after 12h
		-peers nn1=h:1@http://h:10,nn2=h:2@http://h:20`)}, namenode.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if n.ID != "nn2" || n.Addr != ":1" || n.MetaDir != "m" || n.RaftAddr != "127.0.0.1:2" || n.Advertise != "http://h:3" ||
		n.Timing.HeartbeatTimeout != 2*time.Second || n.Timing.ElectionTimeout != 3*time.Second || n.Timing.LeaderLease != 1500*time.Millisecond ||
		n.SnapshotThreshold != 10 || n.SnapshotInterval != 4*time.Second || n.TrailingLogs != 20 || n.SuspectAfter != 5*time.Second ||
		len(n.Peers) != 2 || n.Logger == nil {
		t.Errorf("got %+v", n)
	}
	for key, want := range map[*clusterconfig.Key]string{
		clusterconfig.DownAfter: "7s", clusterconfig.UploadExpiry: "8s", clusterconfig.ReclaimGrace: "9s", clusterconfig.TrimDelay: "11s",
		clusterconfig.ForgetAfter: "12h", clusterconfig.TrashExpiry: "1d",
	} {
		if got := n.LocalValues().Text(key); got != want {
			t.Errorf("%s is %s", key.Name, got)
		}
	}
	d, _, err := c.LoadDataNode(Source{Args: strings.Fields("-id dn2 -addr :1 -self http://h:2 -namenode http://h:3,http://h:4 -data-dir d,/e/f -trash-keep 5m -rack r/1 -reserve 1GiB -heartbeat 3s -scrub-rate 3MiB -scrub-interval 2h")}, datanode.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if d.ID != "dn2" || d.Addr != ":1" || d.Self != "http://h:2" || len(d.NameNodes) != 2 || !slices.Equal(d.DataDirs, []string{"d", "/e/f"}) || d.TrashKeep != 5*time.Minute || d.Rack != "r/1" ||
		d.Reserve != 1<<30 || d.HeartbeatInterval != 3*time.Second || d.ScrubRate != 3<<20 || d.ScrubInterval != 2*time.Hour || d.Logger == nil {
		t.Errorf("got %+v", d)
	}
	for args, auto := range map[string]bool{"": true, "-scrub-rate=auto": true, "-scrub-rate=0": false} {
		if d, _, err := c.LoadDataNode(Source{Args: strings.Fields(args)}, datanode.Config{}); err != nil || d.ScrubRate != 0 || d.ScrubAuto != auto || d.ScrubInterval != 0 ||
			d.TrashKeep != 2*time.Minute || !slices.Equal(d.DataDirs, []string{"./data"}) {
			t.Errorf("%q: %+v, %v", args, d, err)
		}
	}
}

func TestGivenSettingsOfTheClusterAreReported(t *testing.T) {
	_, flags, err := loggingTo(io.Discard).LoadNameNode(Source{Args: strings.Fields("-trash-expiry 24h -audit-size 1500001 -audit-file a -balance=false -forget-after 0 -addr :1")}, namenode.Config{})
	if err != nil {
		t.Fatal(err)
	}
	const want = "[{audit-size 1500001} {balance false} {forget-after 0} {trash-expiry 1d} {audit true}]"
	if got := fmt.Sprint(LocalSettings(flags).Values); got != want {
		t.Errorf("got %s", got)
	}
}

func TestASettingOfZeroIsReported(t *testing.T) {
	args := []string{"-id", "a", "-backup-interval", "0", "-finalize-after", "0", "-forget-after", "0", "-reclaim-grace", "0"}
	config, flags, err := loggingTo(io.Discard).LoadNameNode(Source{Args: args}, namenode.Config{})
	if err != nil {
		t.Fatal(err)
	}
	const want = "[{backup-interval 0} {finalize-after 0} {forget-after 0} {reclaim-grace 0}]"
	for _, got := range []string{fmt.Sprint(LocalSettings(flags).Values), fmt.Sprint(config.LocalSettings().Values)} {
		if got != want {
			t.Errorf("got %s", got)
		}
	}
}

func loggingTo(output io.Writer) *Loader {
	return &Loader{Stdout: io.Discard, Logger: func(_, _, _ string) hclog.Logger { return hclog.New(&hclog.LoggerOptions{Output: output}) }}
}
