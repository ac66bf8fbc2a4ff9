//go:build linux

package troubles

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/site"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
)

func providerTrouble() trouble {
	return trouble{
		name: "an identity provider is down",
		bring: func(s *scene) {
			provider := idp.Start(s.t)
			provider.SetDown(true)
			s.later(func() { provider.SetDown(false) })
			s.do("dfs admin oidc set corp --issuer %s --audience dfs", provider.URL)
		},
		finds:  []finding{{health.ProviderDown, health.Healthy, "corp"}},
		remedy: []step{look("dfs admin oidc ls", "status 503"), removeCause},
	}
}

func restoredSiteTrouble() trouble {
	return trouble{
		name: "a restored site has no off-site copy",
		bring: func(s *scene) {
			s.must(s.client.ReportOffsite(s.t.Context(), "/", client.OffsiteReport{Target: "(none)"})) // as the restore does
			s.words["TARGET"] = s.Path("new-archive")
		},
		finds:  []finding{{health.NoOffsite, health.Healthy, "has no off-site copy"}},
		remedy: []step{run("dfs offsite run")},
	}
}

// serviceTroubles befall the gateways and disks of one voter and one other server.
func serviceTroubles() []trouble {
	renew := byHand(func(s *scene) { s.writeCertificate(90 * 24 * time.Hour) })
	return []trouble{providerTrouble(), {
		name: "a server has another secret",
		bring: func(s *scene) {
			file, right := filepath.Join(s.Dir("s2"), "secret"), s.ServerFile("s2", "secret")
			s.must(os.WriteFile(file, []byte(credential.NewSecret().Text()), 0o600))
			s.later(func() { s.must(os.WriteFile(file, []byte(right), 0o600)) })
			s.restart("s2")
			s.WaitUntil("it has stopped hoping for a late leader", func() bool { return strings.Contains(s.Log("s2"), "this server retries") })
		},
		finds:  []finding{{health.GatewayDown, health.AtRisk, "s2 does not serve https://"}},
		alerts: []string{"DFSGatewayDown"},
		remedy: []step{look("dfs admin server ls", "s2"), look("journalctl -u dfs", "secret"), removeCause, run("systemctl restart dfs")},
	}, {
		name: "the operator's certificate ends soon",
		bring: func(s *scene) {
			s.words["DATE"] = time.Now().Add(72 * time.Hour).UTC().Format("2006-01")
			file := s.writeCertificate(72 * time.Hour)
			s.restart("s2", "--tls-cert", file, "--tls-key", file)
		},
		finds:  []finding{{health.CertificateExpiring, health.Healthy, "operator.pem of server s2 expires in 3 days"}},
		alerts: []string{"DFSCertificateExpiring"},
		remedy: []step{look("dfs admin server ls", "DATE"), renew},
	}, {
		name:   "it has ended",
		bring:  func(s *scene) { s.writeCertificate(time.Second) },
		finds:  []finding{{health.CertificateExpired, health.AtRisk, "operator.pem of server s2"}},
		alerts: []string{"DFSCertificateExpired"},
		remedy: []step{look("dfs admin server ls", "s2"), renew},
	}, {
		name: "the scrub is too slow",
		bring: func(s *scene) {
			s.store("/large", 8<<20, 2)
			s.reconfigure("s2", "datanode: {scrub-interval: 1s, scrub-rate: 1KiB}")
		},
		finds:  []finding{{health.ScrubOverdue, health.Healthy, "s2"}},
		remedy: []step{byHand(func(s *scene) { s.configure("s2", "datanode: {scrub-interval: 168h}") }), run("systemctl restart dfs")},
	}}
}

// backupTroubles befall the settings and backups of the same two servers, after serviceTroubles.
func backupTroubles() []trouble {
	return []trouble{{
		name: "the chunks of the newest backup are released",
		bring: func(s *scene) {
			s.words["FILE"] = s.Path("after-release.dfsbackup")
			s.store("/backed-up", 1<<20, 2)
			s.do("dfs admin backup %s && dfs rm --permanent /backed-up && dfs admin release-garbage", s.Path("before-release.dfsbackup"))
		},
		finds:  []finding{{health.BackupIncomplete, health.AtRisk, "1 chunk"}},
		remedy: []step{run("dfs admin backup")},
	}, {
		name:   "a setting keeps less by mistake",
		bring:  func(s *scene) { s.do("dfs admin config set backup-keep 2") },
		finds:  []finding{{health.SettingSpared, health.Healthy, "backup-keep was changed"}},
		remedy: []step{run("dfs admin config set backup-keep")},
	}, {
		name: "the config files differ",
		bring: func(s *scene) {
			s.reconfigure("s1", "namenode: {trash-expiry: 30d}")
			s.do("dfs admin config set trash-expiry 1h")
		},
		finds:  []finding{{health.SettingDiffers, health.Healthy, "trash-expiry differs: 1h in the cluster; 30d on s1"}},
		remedy: []step{run("dfs admin config set trash-expiry")},
	}, {
		name:   "the cluster turns backups off",
		bring:  func(s *scene) { s.do("dfs admin config set backup-interval 0") },
		finds:  []finding{{health.NoBackups, health.Healthy, "No NameNode"}},
		remedy: []step{run("dfs admin config unset backup-interval")},
	}, {
		name:  "backups are turned off",
		bring: func(s *scene) { s.reconfigure("s1", "namenode: {backup-interval: 0}") },
		finds: []finding{{health.NoBackups, health.Healthy, "No NameNode"}},
		remedy: []step{
			byHand(func(s *scene) {
				s.configure("s1", "namenode: {backup-dir: %s, backup-interval: 1s}", s.Path("backups"))
			}),
			run("systemctl restart dfs"),
		},
	}, {
		name: "they cannot be written",
		bring: func(s *scene) {
			dir := s.Path("backups")
			s.words["FILE"] = s.Path("by-hand.dfsbackup")
			s.WaitUntil("the directory has given way to a file", func() bool { return os.RemoveAll(dir) == nil && os.WriteFile(dir, nil, 0o600) == nil })
			s.later(func() { s.must(os.Remove(dir)) })
		},
		finds:  []finding{{health.BackupFailing, health.AtRisk, "not a directory"}},
		alerts: []string{"DFSBackupFailing"},
		remedy: []step{run("dfs admin backup"), removeCause},
	}, {
		name: "the runner of an off-site copy is dead",
		bring: func(s *scene) {
			s.must(s.client.ReportOffsite(s.t.Context(), "/", client.OffsiteReport{Target: "s3://far/away", Every: time.Second}))
		},
		finds:  []finding{{health.OffsiteLate, health.AtRisk, "s3://far/away"}},
		alerts: []string{"DFSOffsiteLate"},
		remedy: []step{run("dfs offsite forget")},
	}, restoredSiteTrouble(), {
		name: "the packs of an off-site copy are in cold storage",
		bring: func(s *scene) {
			s.must(s.client.ReportOffsite(s.t.Context(), "/", client.OffsiteReport{Target: "s3://cold/vault"}))
			runner := site.Runner{Client: s.client, Dir: "/", Target: "s3://cold/vault"}
			runner.ReportFailure(s.t.Context(), dfs.Errorf(dfs.Invalid, "2 objects are in the storage class GLACIER%s", health.ColdEnding)) // in the words of a run
		},
		finds:  []finding{{health.OffsiteCold, health.Healthy, "GLACIER"}},
		remedy: []step{run("dfs offsite forget")},
	}, {
		name: "an off-site run fails",
		bring: func(s *scene) {
			s.do("echo a | dfs put - /docs/a && dfs offsite run /docs '%[1]s' && dfs rm --permanent /docs/a && ! dfs offsite run /docs '%[1]s'", s.Path("it is far"))
		},
		finds:  []finding{{health.OffsiteFailed, health.Healthy, "vanished"}},
		remedy: []step{run("dfs offsite forget")},
	}, {
		name: "the namespace is restored while a server is off",
		bring: func(s *scene) {
			s.store("/later", 1<<20, 2)
			s.words["LATER"] = fmt.Sprint(s.chunksOf("/later")[0].ID)
			s.Stop("s1", "s2")
			s.must(os.RemoveAll(s.MetaDir("s1")))
			s.do("dfs namenode restore -dir %s %s | grep 'systemctl start dfs'", s.Dir("s1"), s.words["FILE"])
			s.Start("s1")
		},
		finds:  []finding{{health.NotSurveyed, health.Repairing, "s2"}},
		remedy: []step{run("systemctl start dfs")},
	}, {
		name:   "chunks of later files are left",
		bring:  func(s *scene) { s.words["N"] = fmt.Sprint(s.status().Chunks.KeptAside) },
		finds:  []finding{{health.KeptAside, health.Healthy, "retained after a restore"}},
		remedy: []step{look("dfs admin kept$", "LATER"), run("dfs admin kept --delete")},
	}}
}

func rotationTroubles() []trouble {
	return []trouble{{
		name: "a rotation is interrupted",
		bring: func(s *scene) {
			ctx, interrupt := context.WithCancel(s.t.Context())
			defer interrupt()
			_, err := s.admin.RotateSecret(ctx, admin.RotateOptions{Progress: func(step string, _ []string) {
				if step == admin.RotationSwitch {
					interrupt()
				}
			}})
			if ctx.Err() == nil {
				s.t.Fatalf("the rotation has ended before it was interrupted: %v", err)
			}
		},
		finds:  []finding{{health.RotationOpen, health.Healthy, "not finished"}},
		remedy: []step{run("dfs admin secret rotate")},
	}}
}

// nameTroubles befall a voter and a spare. Go resolves no name below .onion, and asks no DNS server for it.
func nameTroubles() []trouble {
	var address string
	return []trouble{{
		name: "the name of a server no longer resolves",
		bring: func(s *scene) {
			address, _, _ = net.SplitHostPort(s.RaftAddress("s2"))
			for _, id := range s.Servers() {
				s.stop(id)
				s.must(os.WriteFile(filepath.Join(s.Dir(id), "addresses.json"), []byte(`{"s2.onion": ["`+address+`"]}`), 0o600))
			}
			// A new --advertise or --bind is checked by name, so both are put where the server remembers its flags.
			s.do(`sed -i 's/"advertise": "[^"]*"/"advertise": "s2.onion", "bind": "%s"/' %s`, address, filepath.Join(s.Dir("s2"), "server.json"))
			s.Start("s1")
			s.Start("s2")
		},
		finds:  []finding{{health.NameUnresolved, health.Healthy, "s2.onion"}},
		remedy: []step{byHand(func(s *scene) { s.restart("s2", "--advertise", address) })},
	}}
}

// thresholdTroubles befall three voters that have lowThresholds.
func thresholdTroubles() []trouble { return append(slowNameNodeTroubles(), boundTroubles()...) }

func slowNameNodeTroubles() []trouble {
	return []trouble{{
		name: "the disk of a follower hangs, which also takes the leader's backups",
		bring: func(s *scene) {
			s.words["FILE"] = s.Path("by-hand.dfsbackup")
			s.reconfigure("s1", "namenode: {backup-dir: %s/backups, backup-interval: 1s}", s.systemDisk("s3"))
			s.lead("s1")
			s.waitForStatus("s1 has a backup", func(status *health.Status) bool {
				return status.Leader == "s1" && !status.NameNodes[0].Backup.At.IsZero()
			})
			s.freeze(s.systemDisk("s3"))
			s.must(s.addLinks("/lag", 30))
		},
		finds:  []finding{{health.NameNodeBehind, health.Repairing, "s3"}, {health.BackupOld, health.AtRisk, "s1"}},
		remedy: []step{look("dfs admin members", "s3"), run("dfs admin backup"), removeCause, shellStep("dfs rm -r --permanent /lag")},
	}, {
		name: "it hangs for longer",
		bring: func(s *scene) {
			s.reconfigure("s1", "namenode: {snapshot-threshold: 8, snapshot-interval: 200ms}") // for the next trouble
			s.SetEnv("s3", "DFS_NAMENODE_DISK_TIMEOUT=10m")
			s.restart("s3")
			s.lead("s1")
			s.waitHealthy()
			s.freeze(s.systemDisk("s3"))
			s.do("dfs mkdir /stalls")
		},
		finds:  []finding{{health.NameNodeStalled, health.AtRisk, "s3"}},
		remedy: []step{look("journalctl -u dfs", "stalled"), removeCause},
	}, {
		name: "snapshots cannot be written",
		bring: func(s *scene) {
			dir := filepath.Join(s.MetaDir("s1"), "raft", "snapshots")
			s.do("chattr +i %s && for i in $(seq 10); do dfs mkdir /dir$i; done", dir)
			s.later(func() { s.do("chattr -i %s", dir) })
		},
		finds:  []finding{{health.SnapshotOverdue, health.AtRisk, "s1"}},
		remedy: []step{look("dfs admin snapshot", "s1"), removeCause, run("dfs admin snapshot")},
	}, {
		name: "the disk of a follower is slow",
		bring: func(s *scene) {
			const fsyncDelay = 60 * time.Millisecond
			s.lead("s1")
			s.later(s.SlowSyncs(fsyncDelay, "s2").Stop)
			// The disks of the others may be slow by themselves.
			slowed := func(n health.NameNode) bool { return n.ID == "s2" && n.FsyncMedian >= fsyncDelay.Seconds() }
			s.waitForStatus("its fsyncs are slow", func(status *health.Status) bool {
				s.do("dfs mkdir /slow && dfs rm -r --permanent /slow")
				return slices.ContainsFunc(status.NameNodes, slowed)
			})
		},
		finds:  []finding{{health.MetaDirSlow, health.Healthy, "s2"}},
		remedy: []step{look("iostat -x", "loop"), removeCause, byHand(func(s *scene) { s.restart("s2") })},
	}, {
		name: "the leader changes again and again",
		bring: func(s *scene) {
			crashLeader := func() {
				leader := s.Leader()
				s.Kill(leader)
				s.Start(leader)
			}
			since := time.Now()
			crashLeader()
			// Any NameNode can lead next, and counts only the events that it has. "A leader that crashes can take the
			// events of its last ten seconds with it" (docs/monitoring.md).
			for _, id := range s.NameNodes() {
				member := admin.New(s.ClientOf(s.URL(id)))
				s.WaitUntil(id+" knows of the election", func() bool {
					history, err := member.History(s.t.Context(), since)
					time.Sleep(statusPause)
					return err == nil && slices.ContainsFunc(history.Events, func(e health.Event) bool { return e.Kind == health.Elected })
				})
			}
			crashLeader()
		},
		finds:  []finding{{health.LeaderUnstable, health.Healthy, "times"}},
		remedy: []step{look("dfs admin events", "leads in term")}, // and it is left alone
	}}
}

func boundTroubles() []trouble {
	freeMemory := []step{shellStep("dfs rm -r /links"), run("dfs trash empty")}
	return []trouble{{
		name:   "a gateway is full",
		bring:  fillGateway,
		finds:  []finding{{health.GatewayFull, health.Healthy, "s1 is full"}},
		alerts: []string{"DFSGatewayFull"},
		remedy: []step{look("journalctl -u dfs", "which is the limit"), removeCause},
	}, {
		name: "a webhook refuses its events",
		bring: func(s *scene) {
			receiveEvents(s, http.StatusInternalServerError)
			s.do("dfs admin webhook add hook %s", s.words["URL"])
			const rule = `[{"id":"r","kind":"Queue","arn":"arn:dfs:sqs::hook:webhook","events":["s3:ObjectCreated:*"]}]`
			s.must(s.admin.SetBucketAccess(s.t.Context(), "/s3/data", "notifications", rule))
			s.do("for i in $(seq 6); do echo $i | dfs put - /s3/data/$i; done")
		},
		finds:  []finding{{health.WebhookBehind, health.Healthy, "hook"}, {health.WebhookDropped, health.Healthy, "hook"}},
		remedy: []step{look("dfs admin webhook ls", "hook"), byHand(func(s *scene) { receiveEvents(s, http.StatusOK) }), run("dfs admin webhook add")},
	}, {
		name: "the dedup index is full",
		bring: func(s *scene) {
			s.words["DIR"] = "/unique"
			s.do("dfs mkdir /unique && dfs policy set /unique --dedup on && for i in $(seq 6); do head -c 200000 /dev/urandom | dfs put - /unique/$i; done")
		},
		finds:  []finding{{health.DedupIndexFull, health.Healthy, "dedup"}},
		remedy: []step{look("dfs policy show", "/unique"), run("dfs policy set")},
	}, {
		name: "a mount dies with a deleted file open",
		bring: func(s *scene) {
			s.store("/scratch", 1<<20, 1)
			dir, kill := s.Mount(s.Key("mounter", "write:/"))
			f, err := os.Open(filepath.Join(dir, "scratch"))
			s.must(err)
			s.must(os.Remove(f.Name()))
			kill()
			_ = f.Close() // its mount is gone
		},
		finds:  []finding{{health.MountSilent, health.Healthy, "keeps the space of deleted files"}},
		remedy: []step{run("dfs lock release")},
	}, {
		name: "files grow fast",
		bring: func(s *scene) {
			s.waitForStatus("the growth is seen", func(status *health.Status) bool {
				s.do("head -c 500000 /dev/urandom | dfs put - /bulk/$RANDOM$RANDOM")
				return status.Has(health.ClusterFilling) && status.Capacity.RawUsed > 20<<20
			})
		},
		finds:  []finding{{health.ClusterFilling, health.Healthy, "is full in"}},
		remedy: []step{look("dfs du -h /", "/bulk"), shellStep("dfs rm -r /bulk"), run("dfs trash empty")},
	}, {
		name: "the namespace takes most of its memory",
		bring: func(s *scene) {
			s.waitForStatus("it takes nine tenths", func(status *health.Status) bool {
				memory := status.Limits[0]
				s.must(s.addLinks("/links", int((memory.Max*93/100-memory.Used)/6000)))
				return memory.Used >= memory.Max*90/100
			})
		},
		finds:  []finding{{health.LimitNear, health.AtRisk, "memory"}},
		remedy: freeMemory,
	}, {
		name: "it takes all",
		bring: func(s *scene) {
			if s.addLinks("/links", 500) == nil {
				s.t.Fatal("no link was refused")
			}
		},
		finds:  []finding{{health.LimitReached, health.AtRisk, "memory"}},
		remedy: freeMemory,
	}}
}

// receiveEvents starts a receiver that always responds with one status, which is URL from now on.
func receiveEvents(s *scene, status int) {
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	s.t.Cleanup(receiver.Close)
	s.words["URL"] = receiver.URL
}

// fillGateway has two clients listen for events at s1, which has room for one. The other keeps trying.
func fillGateway(s *scene) {
	ctx, end := context.WithCancel(s.t.Context())
	caller := gateways.NewS3(s.S3URL("s1"), "listener", s.Key("listener", "read:/s3")).Over(s.GatewayClient())
	var clients sync.WaitGroup
	for range 2 {
		clients.Go(func() {
			for dfs.Sleep(ctx, time.Second) == nil {
				caller.Do(ctx, "GET", "/data?events=s3:ObjectCreated:*", nil)
			}
		})
	}
	s.later(func() {
		end()
		clients.Wait()
	})
}
