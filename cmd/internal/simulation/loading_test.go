package simulation

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// s3Health returns the status of one of MinIO's health checks at a server's gateway; 0 for no response.
func (w *voteWatch) s3Health(id, check string) int {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return w.Dial(ctx, address) }}
	response, err := (&http.Client{Transport: transport}).Get("http://" + w.Address(id, S3Port) + "/minio/health/" + check)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestAServerServesWhileItsNameNodeLoadsAndKeepsItsVote(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.WaitReady()
		w.run("admin", "transfer", "s1")
		w.SlowLoad("s3", 6*time.Minute) // a silent voter is replaced after five
		w.Kill("s3")
		w.Start("s3")
		w.awaitFinding(health.NameNodeBehind, "s3 is starting: it is loading its namespace")
		time.Sleep(10 * time.Second)
		if live, ready := w.s3Health("s3", "live"), w.s3Health("s3", "ready"); live != http.StatusOK || ready != http.StatusServiceUnavailable {
			t.Errorf("its gateway is live: %d, and ready: %d", live, ready)
		}
		w.refusesClaim("down or behind: s3", "s2")
		w.run("mkdir", "/meanwhile")
		for range 11 {
			w.await("its DataNode is up, and no spare is invited", 0, func(s *health.Status) bool {
				return s.Votes.Invited == "" && len(s.NameNodes) == 3 && !slices.ContainsFunc(s.DataNodes, func(n health.DataNode) bool { return n.State != "up" })
			})
			time.Sleep(30 * time.Second)
		}
		w.awaitClaim("s2")
		w.awaitVoters("s1", "s2", "s3")
		if ready := w.s3Health("s3", "ready"); ready != http.StatusOK || !strings.Contains(w.Log("s3"), "is loading its namespace") {
			t.Errorf("its gateway is ready: %d; or its log says nothing of the load", ready)
		}
	})
}

func TestTheStatusShowsTheLoadAfterAPowerCut(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.WaitReady()
		w.run("admin", "snapshot")
		w.SlowLoad("s1", time.Minute)
		w.SlowLoad("s2", 2*time.Minute)
		w.SlowLoad("s3", time.Hour)
		w.PowerCut()
		w.Start()
		for _, want := range []string{"is loading its namespace", "There is no leader yet. Nothing can be changed. NameNode s2 is starting"} {
			time.Sleep(35 * time.Second)
			if output, err := w.Dfs("status"); err == nil || !strings.Contains(strings.Join(strings.Fields(output+err.Error()), " "), want) {
				t.Errorf("the status lacks %q: %s%v", want, output, err)
			}
		}
		w.awaitFinding(health.NameNodeBehind, "s3 is starting")

		// A stop ends the load, and harms nothing.
		stopped := w.host("s3").process
		w.Stop("s3")
		if stopped.code != 0 {
			t.Errorf("the exit code is %d", stopped.code)
		}
		w.SlowLoad("s3", 0)
		w.Start("s3")
		w.awaitClaim("s1")
		if aside := w.glob("s3", "meta.old-*"); len(aside) > 0 {
			t.Errorf("its meta-dir was set aside: %v", aside)
		}
	})
}

// TestAWaitingUploadFollowsTheEndOfTheLoad tries loads that end at different moments between two heartbeats.
func TestAWaitingUploadFollowsTheEndOfTheLoad(t *testing.T) {
	const election = 15 * time.Second
	for _, count := range []int{1, 3} {
		t.Run(fmt.Sprint("servers=", count), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				b := New(t, make([]Server, count)...)
				b.WaitReady()
				c := b.Client()
				for round := range 8 {
					load := 3*time.Second + time.Duration(round)*2300*time.Millisecond
					b.Kill()
					for _, id := range b.Servers() {
						b.SlowLoad(id, load)
					}
					began := time.Now()
					b.Start()
					options := client.UploadOptions{Size: 1024, Overwrite: true, Replication: &count}
					_, err := c.Upload(t.Context(), "/first", bytes.NewReader(make([]byte, 1024)), options)
					if waited := time.Since(began) - load; err != nil || waited > election {
						t.Errorf("%s after a load of %s: %v", waited, load, err)
					}
					b.WaitReady()
				}
			})
		})
	}
}
