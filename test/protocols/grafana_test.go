//go:build linux

package protocols

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

const monitoring = "../../docs/monitoring/"

// TestGrafanaPanelsHaveData follows "Alerts" in docs/monitoring.md with three servers, and asks Prometheus
// each query of the dashboard.
func TestGrafanaPanelsHaveData(t *testing.T) {
	need(t, "prometheus")
	home := t.TempDir()
	servers := make([]faults.Server, 3)
	fill := []string{"/etc/prometheus", home}
	for i := range servers {
		address := "127.0.0.1:" + freePort(t)
		servers[i].Env = []string{"DFS_GATEWAY_METRICS=" + address}
		fill = append(fill, fmt.Sprintf("host%d:9103", i+1), address)
	}
	b := faults.New(t, faults.Options{Servers: servers})
	for i, id := range b.Servers() {
		fill = append(fill, fmt.Sprintf("host%d:8000", i+1), strings.TrimPrefix(b.URL(id), "http://"), fmt.Sprintf("[dn%d]", i+1), "["+id+"]")
	}
	writeHome(t, home, "dfs-ca.pem", run(t, home, b.Command().Env, b.Command().Path, "secret", "show", "--ca"))
	writeHome(t, home, "dfs.key", b.Key("prometheus", "metrics")+"\n")
	writeHome(t, home, "alerts.yml", readFile(t, monitoring+"alerts.yml"))
	writeHome(t, home, "prometheus.yml", "global: {scrape_interval: 1s}\n"+strings.NewReplacer(fill...).Replace(readFile(t, monitoring+"prometheus.yml")))
	series := startPrometheus(t, home)

	// Some panels show what a new cluster lacks: a bucket's quota, a backup, a snapshot of Raft, an off-site copy.
	operator := b.Client()
	check(t, operator.SetQuota(t.Context(), "/s3/data", client.Quota{Bytes: 100 * mib}))
	_, err := admin.New(operator).SetConfig(t.Context(), "backup-interval", "1s", false)
	check(t, err)
	_, err = admin.New(operator).Snapshot(t.Context(), b.URL("s1"), 0)
	check(t, err)
	run(t, home, b.Command().Env, b.Command().Path, "offsite", "run", "/s3", filepath.Join(home, "archive"))

	s3 := gateways.NewS3(b.S3URL("s1"), "alice", b.Key("alice", "write:/s3")).Over(b.GatewayClient())
	hasData := func(what, query string) {
		b.WaitUntil(what+" has data: "+query, func() bool {
			check(t, s3.Do(t.Context(), http.MethodPut, "/data/object", noise(1000)).OK()) // a rate needs requests between two scrapes
			return series(strings.ReplaceAll(query, "$__rate_interval", "1m")) > 0
		})
	}
	hasData("each target", "count(up == 1) == 9")
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	check(t, json.Unmarshal([]byte(readFile(t, monitoring+"grafana.json")), &dashboard))
	if len(dashboard.Panels) == 0 {
		t.Fatal("the dashboard has no panels")
	}
	for _, panel := range dashboard.Panels {
		for _, target := range panel.Targets {
			hasData("the panel "+panel.Title, target.Expr)
		}
	}
}

// startPrometheus returns a function that counts the series of a query, without those that are not a number.
func startPrometheus(t *testing.T, dir string) func(query string) int {
	port := freePort(t)
	cmd := exec.Command("prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--web.listen-address=127.0.0.1:"+port)
	log, err := os.Create(filepath.Join(dir, "prometheus.log"))
	check(t, err)
	defer log.Close()
	cmd.Dir, cmd.Stderr, cmd.SysProcAttr = dir, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have refused its configuration
		if _ = cmd.Wait(); t.Failed() {
			t.Log(readFile(t, log.Name()))
		}
	})
	return func(query string) (count int) {
		response, err := http.Get("http://127.0.0.1:" + port + "/api/v1/query?query=" + url.QueryEscape(query))
		if err != nil { // it still starts
			return 0
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		check(t, err)
		if response.StatusCode == http.StatusServiceUnavailable {
			return 0
		}
		var reply struct {
			Data struct{ Result []struct{ Value [2]any } }
		}
		if err := json.Unmarshal(body, &reply); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", query, body)
		}
		for _, result := range reply.Data.Result {
			if result.Value[1] != "NaN" {
				count++
			}
		}
		return count
	}
}
