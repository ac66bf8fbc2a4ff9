package inproc_test

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cluster/impostor"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/leak"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// restart stops three NameNodes and two DataNodes, and starts them again after between.
func restart(t *testing.T, cluster *inproc.Cluster, between func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), virtual.Timeout)
	defer cancel()
	if err := cluster.Close(); err != nil {
		t.Fatal(err)
	}
	between()
	if err := errors.Join(cluster.StartDataNode(ctx, "dn1"), cluster.StartNameNode(ctx, "nn3"), cluster.StartDataNode(ctx, "dn2")); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(cluster.StartNameNode(ctx, "nn1"), cluster.StartNameNode(ctx, "nn2"), cluster.WaitReady(ctx)); err != nil {
		t.Fatal(err)
	}
}

// greet returns what a Raft port answers the visitor, who says that it is nn2.
func (v visitor) greet(t *testing.T, addr string, kind wire.Kind, group admin.Group) wire.Welcome {
	t.Helper()
	conn, err := port.Transport(t).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if v.certificate != nil {
		conn = tls.Client(conn, v.tlsConfig())
	}
	hello := impostor.Greeting("nn2", dfs.ClusterID(group.ClusterID), "127.0.0.1:1")
	hello.Kind, hello.Levels.Max = kind, fsm.MaxLevel
	welcome, err := impostor.Greet(conn, hello)
	if err != nil {
		t.Fatal(err)
	}
	return welcome
}

// Nomad CVE-2021-37218: no other certificate of the cluster opens the Raft port.
func TestRaftPortIsForNameNodes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 0)
		secret, addr := inproc.SecretOf(t, cluster), cluster.NameNode("nn1").RaftAddr()
		before, err := admin.New(c).Leader(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for name, v := range map[string]visitor{
			"plain": {}, "no certificate": {certificate: new(tls.Certificate)},
			"DataNode": certified(t, secret, dfs.RoleDataNode, "nn2"), "operator": certified(t, secret, dfs.RoleOperator, "nn2"),
			"another NameNode": certified(t, secret, dfs.RoleNameNode, "nn3"), "rogue": certified(t, credential.NewSecret(), dfs.RoleNameNode, "nn2"),
		} {
			for _, kind := range []wire.Kind{wire.KindProbe, wire.KindRaft} {
				if w := v.greet(t, addr, kind, before); w.Status != wire.StatusInvalid || w.Reason == "" || w.Info.Term != 0 || w.Info.Version != "" {
					t.Errorf("%s is answered %+v", name, w)
				}
			}
		}
		if w := certified(t, secret, dfs.RoleNameNode, "nn2").greet(t, addr, wire.KindProbe, before); w.Status != wire.StatusOK || w.Info.Term != before.Term {
			t.Errorf("after term %d a NameNode is answered %+v", before.Term, w)
		}
	})
}

// CockroachDB #30821: the key of a DataNode speaks only for it, and only until it is locked
// out. Another key under its ID waits for the operator.
func TestStolenDataNode(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 2)
		nn, operator, join := cluster.URLs()[0], admin.New(c), inproc.SecretOf(t, cluster).Join()
		inproc.Put(t, c, "/f", inproc.Content(100, 1))
		key, fresh := nodeKey(t, cluster, "dn1"), credential.NewPrivateKey()
		stolen := thief(t, key, dfs.RoleDataNode, "dn1")
		stolen.expect(t, dfs.Unauthenticated, "POST", nn+"/heartbeat", `{"id":"dn9"}`)
		enroll(t, nn, dfs.Unauthenticated, "dn2", key, join)
		enroll(t, nn, dfs.Unauthenticated, "dn9", key, credential.NewSecret().Join())
		thief(t, fresh, dfs.RoleDataNode, "dn9").expect(t, dfs.Unauthenticated, "POST", nn+"/cluster/enroll", `{"proofs":["`+join.Proof("dn9", credential.FingerprintOf(key))+`"]}`)
		_, err := operator.RevokeNode(t.Context(), "dn1")
		if err != nil {
			t.Fatal(err)
		}
		stolen.expect(t, dfs.Unauthenticated, "GET", nn+"/nodes", "")
		enroll(t, nn, dfs.Unauthenticated, "dn1", key, join)
		if layout, err := c.Layout(t.Context(), "/f"); err != nil || len(layout.Chunks[0].Locations) != 1 {
			t.Errorf("readers are sent to %+v, %v", layout, err)
		}
		enroll(t, nn, dfs.Unauthenticated, "dn1", fresh, join)
		_, err = operator.AllowNode(t.Context(), "dn1", credential.FingerprintOf(fresh).Short())
		if err != nil {
			t.Fatal(err)
		}
		enroll(t, nn, "", "dn1", fresh, join)
		stolen.expect(t, dfs.Unauthenticated, "GET", nn+"/nodes", "")
	})
}

func enroll(t *testing.T, nn string, want dfs.Code, id dfs.NodeID, key *ecdsa.PrivateKey, join credential.Join) {
	t.Helper()
	thief(t, key, dfs.RoleDataNode, id).expect(t, want, "POST", nn+"/cluster/enroll", `{"proofs":["`+join.Proof(id, credential.FingerprintOf(key))+`"]}`)
}

// encrypted has the DataNodes serve their chunks at https.
var encrypted = inproc.OnDataNodes(func(d *datanode.Config) { d.Self = "https://" + d.Addr })

func TestSeparateDaemonsDoNotClaimToEncryptTheirTraffic(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 1)
		if _, err := admin.New(c).SetConfig(t.Context(), "encrypt-traffic", "true", false); err == nil || !strings.Contains(err.Error(), "-self") {
			t.Errorf("the setting is not refused with advice: %v", err)
		}
		config, err := admin.New(c).Config(t.Context())
		must(t, err)
		if !slices.ContainsFunc(config.Settings, func(s health.Setting) bool { return s.Key == "encrypt-traffic" && s.Value == "false" }) {
			t.Errorf("the settings are %+v", config.Settings)
		}
	})
}

// TestChunksInTLS: a DataNode sends several records at a time, and keeps back nothing at the
// end of a chunk or a range. There is one replica, so that no other can step in.
func TestChunksInTLS(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 1, encrypted)
		data := inproc.Content(4<<20+112<<10+1, 1)
		if _, err := c.Upload(t.Context(), "/file", bytes.NewReader(data), client.UploadOptions{Replication: new(1)}); err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, c, "/file", data)
		for _, r := range []struct{ offset, length int64 }{{0, 1}, {70_000, 112 << 10}, {64 << 10, 448 << 10}, {4<<20 - 5, 112<<10 + 6}} {
			var got bytes.Buffer
			if _, err := c.ReadRange(t.Context(), "/file", &got, r.offset, r.length); err != nil || !bytes.Equal(got.Bytes(), data[r.offset:][:r.length]) {
				t.Errorf("%+v: %d bytes that are not those of the file, %v", r, got.Len(), err)
			}
		}
	})
}

// A rotation stops neither keys nor DataNodes, and ends all that the old secret could do,
// also after a restart with its line still in the file. MinIO CVE-2023-28432: no secret is in
// a log, a metric, a directory or a backup afterwards.
func TestRotation(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		logs := t.TempDir()
		log, err := os.Create(filepath.Join(logs, "log"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { log.Close() })
		cluster, c := inproc.Run(t, 3, 2, encrypted, inproc.OnNameNodes(func(n *namenode.Config) { inproc.AuditTo(n, filepath.Join(logs, string(n.ID))) }),
			func(config *inproc.Config) {
				config.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Trace, Output: log})
			})
		ctx, first, second, data := t.Context(), inproc.SecretOf(t, cluster), credential.NewSecret(), inproc.Content(300<<10, 1)
		key := inproc.NewKey(t, c, "alice", "write:/")
		alice := inproc.ClientWith(t, cluster, key)
		inproc.Put(t, alice, "/before", data)
		if err := errors.Join(cluster.SetSecrets(first, second), cluster.NameNode(inproc.LeaderID(t, c)).ReloadSecrets()); err != nil {
			t.Fatal(err)
		}
		operator := admin.New(inproc.ClientWith(t, cluster, cluster.Credential()))
		if _, err := operator.UseSecret(ctx, "2"); err == nil || !strings.Contains(err.Error(), "SIGHUP") {
			t.Fatalf("with a list that one of three has: %v", err)
		}
		for _, id := range []dfs.NodeID{"nn1", "nn2", "nn3"} {
			if err := cluster.NameNode(id).ReloadSecrets(); err != nil {
				t.Fatal(err)
			}
		}
		_, err = operator.UseSecret(ctx, "2")
		if err != nil {
			t.Fatal(err)
		}
		inproc.Put(t, alice, "/between", data)
		inproc.Expect(t, c, "/between", data) // on a connection that outlives the secret
		_, err = operator.DropSecret(ctx, "1")
		if err != nil {
			t.Fatal(err)
		}
		check := func() {
			if _, err := c.Stat(ctx, "/"); !errors.Is(err, client.ErrUnauthenticated) {
				t.Errorf("the dropped secret: %v", err)
			}
			inproc.Expect(t, inproc.ClientWith(t, cluster, key), "/before", data)
			leader := cluster.NameNode(inproc.LeaderID(t, alice))
			enroll(t, leader.URL(), dfs.Unauthenticated, "dn9", credential.NewPrivateKey(), first.Join())
			if w := certified(t, first, dfs.RoleNameNode, "nn2").greet(t, leader.RaftAddr(), wire.KindProbe, admin.Group{}); w.Status != wire.StatusInvalid {
				t.Errorf("the dropped secret at the Raft port: %+v", w)
			}
		}
		check()
		restart(t, cluster, func() {})
		check()

		backup, _ := takeBackup(t, inproc.ClientWith(t, cluster, second.Text()), "")
		for _, baseURL := range append(cluster.URLs(), cluster.DataNode("dn1").URL()) {
			fmt.Fprintln(log, certified(t, second, dfs.RoleOperator, "operator").expect(t, "", "GET", baseURL+"/metrics", ""))
			_, rejection := visitor{bearer: key + "a"}.call(t, "GET", baseURL+"/whoami", "")
			fmt.Fprintln(log, rejection)
		}
		dirs, _ := filepath.Glob(filepath.Join(filepath.Dir(cluster.SecretFile()), "?n?"))
		lookForSecrets(t, append(dirs, logs, backup), first.Text(), second.Text(), first.Join().Text(), second.Join().Text(), key)
	})
}

// lookForSecrets searches files for what is secret in some texts, in all usual spellings.
func lookForSecrets(t *testing.T, roots []string, texts ...string) {
	leaks := leak.NewWatch(t)
	leaks.Mark(texts...)
	leaks.Files(roots...)
}

// Nomad and RKE2 have lost data with their keyrings: here all files are read after
// -adopt-secret. Docker Swarm #42660: the cluster starts with its clocks ten years ahead.
func TestLostSecretTenYearsLater(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		change := func(*namenode.Config) {}
		cluster, c := inproc.Run(t, 3, 2, inproc.OnNameNodes(func(n *namenode.Config) { change(n) }))
		data, key := inproc.Content(300<<10, 1), inproc.NewKey(t, c, "alice", "read:/")
		inproc.Put(t, c, "/f", data)
		later := func() time.Time { return time.Now().AddDate(10, 0, 0) }
		restart(t, cluster, func() { change = func(n *namenode.Config) { n.Now = later } })
		inproc.Expect(t, inproc.ClientWith(t, cluster, key), "/f", data)
		_, err := admin.New(c).Security(t.Context()) // all have written down what they know
		if err != nil {
			t.Fatal(err)
		}

		restart(t, cluster, func() {
			if err := cluster.SetSecrets(credential.NewSecret()); err != nil {
				t.Fatal(err)
			}
			for says, flags := range map[string]func(*namenode.Config){
				"never starts open": func(n *namenode.Config) { n.SecretFile, n.Insecure, n.Peers = "", true, nil },
				"-adopt-secret":     func(*namenode.Config) {},
			} {
				change = flags
				if err := cluster.StartNameNode(t.Context(), "nn1"); err == nil || !strings.Contains(err.Error(), says) {
					t.Fatalf("%v; want %q", err, says)
				}
			}
			change = func(n *namenode.Config) { n.AdoptSecret = true }
		})
		if _, err := inproc.ClientWith(t, cluster, key).Stat(t.Context(), "/f"); !errors.Is(err, client.ErrUnauthenticated) {
			t.Errorf("a key of before: %v", err)
		}
		renewed, err := admin.New(inproc.ClientWith(t, cluster, cluster.Credential())).RenewKey(t.Context(), "alice", false)
		if err != nil {
			t.Fatal(err)
		}
		inproc.Expect(t, inproc.ClientWith(t, cluster, renewed.Key), "/f", data)
	})
}
