//go:build linux

package protocols

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// registers is a way to use files as registers. Each call says whether it was answered. "" is no file.
type registers struct {
	read  func(name string) (string, bool)
	write func(name, value string) bool
}

// through uses a mount by programs of their own: a file that this process had open would be closed by each
// program that it starts, which waits while the mount is paused. A removal is synced if the mount may die.
func through(t *testing.T, dir string, mayDie bool) registers {
	const stillMounted = `; test "$(stat -c %d "$2")" != "$(stat -c %d "$2/..")"`
	return registers{
		read: func(name string) (string, bool) {
			out, err := bash(t, "/", `cat "$2$1" 2>&1 || true`+stillMounted, name, dir)
			if strings.Contains(out, "No such file") {
				return "", err == nil
			}
			return out, err == nil && !strings.HasPrefix(out, "cat:")
		},
		write: func(name, value string) bool {
			script := `printf %s "$3" >"$2$1.$3"; mv -f "$2$1.$3" "$2$1"`
			if value == "" {
				script = `unlink "$2$1"`
			}
			if value == "" && mayDie {
				script += `; sync "$(dirname "$2$1")"`
			}
			_, err := bash(t, "/", script, name, dir, value)
			return err == nil
		},
	}
}

func throughS3(t *testing.T, s3 *gateways.S3) registers {
	do := func(method, name, body string) gateways.Answer {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return s3.Do(ctx, method, name, []byte(body))
	}
	return registers{
		read: func(name string) (string, bool) {
			response := do(http.MethodGet, name, "")
			if response.Status == http.StatusNotFound {
				return "", true
			}
			return string(response.Body), response.Status == http.StatusOK
		},
		write: func(name, value string) bool {
			if value == "" {
				return do(http.MethodDelete, name, "").Status == http.StatusNoContent
			}
			return do(http.MethodPut, name, value).Status == http.StatusOK
		},
	}
}

func throughCommands(site *site, binary string) registers {
	run := func(input string, args ...string) (string, error) {
		cmd := site.Command(args...)
		var stdout, stderr strings.Builder
		cmd.Path, cmd.Stdin, cmd.Stdout, cmd.Stderr = binary, strings.NewReader(input), &stdout, &stderr
		if err := cmd.Run(); err != nil {
			return stderr.String(), err
		}
		return stdout.String(), nil
	}
	return registers{
		read: func(name string) (string, bool) {
			out, err := run("", "cat", name)
			if err != nil {
				return "", strings.Contains(out, "there is no "+name)
			}
			return out, true
		},
		write: func(name, value string) bool {
			args := []string{"put", "--overwrite", "-", name}
			if value == "" {
				args = []string{"rm", name}
			}
			_, err := run(value, args...)
			return err == nil
		},
	}
}

// TestDelegationsKeepHistoriesLinearizable has a mount take a new directory in each round. Then something happens
// to it or to the leader, and another mount, S3 and the last release use the same files.
func TestDelegationsKeepHistoriesLinearizable(t *testing.T) {
	faults.Duration(t)
	need(t, "/dev/fuse")
	released := faults.Earlier(t, faults.PreviousRelease)
	site := newSite(t, faults.Options{NameNodes: 3, DataNodes: 2})
	mounts := []*mount{site.mount("--delegations"), site.mount("--writeback")}
	s3 := site.gateway("gateway").caller()
	wantS3(t, s3, "200", "PUT", "/bucket", "")
	var history gateways.History
	var values, responded atomic.Int64
	// The bucket is /s3/bucket for all but S3.
	work := func(r registers, prefix, dir string, calls int) {
		for range calls {
			key, began := fmt.Sprint(dir, "/", rand.IntN(2)), time.Now()
			value, ok := "", false
			switch choice := rand.IntN(5); {
			case choice < 3:
				if value, ok = r.read(prefix + key); ok {
					history.Read(key, value, began)
				}
			default:
				if choice == 3 {
					value = fmt.Sprint("v", values.Add(1))
				}
				ok = r.write(prefix+key, value)
				history.Wrote(key, value, began, ok)
			}
			if ok {
				responded.Add(1)
			}
		}
	}
	signs := []string{"/inodes/delegation", "/inodes/operations"} // that each of the mounts has a delegation
	requests := func(route string) string {
		counted := regexp.MustCompile(`(?m)^dfs_namenode_call_seconds_count\{method="POST",route="` + route + `",status="200"\}.*`)
		metrics, _ := admin.New(site.Client()).Metrics(t.Context(), site.URL(site.Leader())) // the caller asks again
		return counted.FindString(metrics)
	}

	for round, fault := range []string{"none", "pause", "failover", "kill"} {
		holder, other, dir := mounts[round%2], mounts[1-round%2], fmt.Sprint("/bucket/", fault)
		before := requests(signs[round%2])
		site.WaitUntil("the mount has a delegation", func() bool {
			_, err := bash(t, "/", `mkdir -p "$1"; cd "$1"; mkdir probe{1..9}; rmdir probe*; sync .`, holder.dir+"/s3"+dir)
			return err == nil && requests(signs[round%2]) != before
		})
		holding := through(t, holder.dir, fault != "none")
		work(holding, "/s3", dir, 6)
		var working sync.WaitGroup
		if fault != "kill" {
			working.Go(func() { work(holding, "/s3", dir, 12) })
		}
		switch fault {
		case "pause":
			site.PauseProcess(holder.cmd.Process.Pid)
		case "failover":
			site.Restart(site.Leader())
		case "kill":
			check(t, holder.cmd.Process.Kill())
		}
		var others sync.WaitGroup
		others.Go(func() { work(through(t, other.dir, true), "/s3", dir, 8) })
		others.Go(func() { work(throughS3(t, s3), "", dir, 8) })
		others.Go(func() { work(throughCommands(site, released), "/s3", dir, 6) })
		others.Wait()
		if fault == "pause" {
			site.ContinueProcess(holder.cmd.Process.Pid)
		}
		working.Wait()
		site.WaitReady()
	}
	check(t, history.Check())
	t.Logf("%d calls were answered", responded.Load())
	if responded.Load() < 60 {
		t.Error("that is too few to tell")
	}
}
