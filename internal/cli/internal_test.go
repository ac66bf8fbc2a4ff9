package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestSizes(t *testing.T) {
	for bytes, want := range map[int64]string{
		0: "0 B", 1023: "1023 B", 1024: "1.0 KiB", 4 << 20: "4.0 MiB", 1<<20 - 1: "1.0 MiB", 30_000_000: "28.6 MiB", 1 << 62: "4.0 EiB", -5: "-5 B",
	} {
		if got := humanSize(bytes); got != want {
			t.Errorf("%d: got %q, want %q", bytes, got, want)
		}
	}
}

func TestTimes(t *testing.T) {
	now := time.Now()
	for want, at := range map[string]time.Time{"never": {}, "1.5s ago": now.Add(-1500 * time.Millisecond), "0s ago": now.Add(time.Hour)} {
		if got := humanAge(at, now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := humanTime(time.Time{}); got != "" {
		t.Errorf("got %q", got)
	}
}

// Names from elsewhere must not control the terminal.
func TestOneLine(t *testing.T) {
	for text, want := range map[string]string{
		"a\nb\x1b[31mc\u0085d":   `a\nb\x1b[31mc\u0085d`,
		"a\u202eb\u2066c\u2028d": `a\u202eb\u2066c\u2028d`,
		"häßlich 文件 ✓":           "häßlich 文件 ✓",
	} {
		if got := oneLine(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := sentence("one\ntwo\n"); got != "one; two" {
		t.Errorf("got %q", got)
	}
}

func TestDescribeMembers(t *testing.T) {
	led := admin.Group{
		Term: 3, NodeID: "nn1", AppliedIndex: 9, Leader: &admin.Address{ID: "nn1"},
		Members: []admin.Member{{ID: "nn1", Role: admin.RoleLeader}, {ID: "nn2", Role: admin.RoleVoter}},
	}
	follower := led
	follower.NodeID = "nn2"
	behind := follower
	behind.Term, behind.AppliedIndex = 2, 7
	views := func(second admin.MemberView) []admin.MemberView {
		second.Member = admin.Member{ID: "nn2", Role: admin.RoleNonvoter}
		return []admin.MemberView{{Member: led.Members[0], View: led}, second}
	}
	for name, test := range map[string]struct {
		group  admin.Group
		second admin.MemberView
		agree  bool
		says   string
	}{
		"all well":    {led, admin.MemberView{View: follower}, true, "All agree: nn1 leads in term 3"},
		"behind":      {led, admin.MemberView{View: behind}, false, "not all is well"},
		"unreachable": {led, admin.MemberView{Err: dfs.Errorf(dfs.Unavailable, "gone")}, false, "not all is well"},
		"no leader":   {admin.Group{}, admin.MemberView{}, false, "1 of 1 answer"}, // nn2 has no vote
	} {
		reply := describe(test.group, views(test.second))
		reply.judge()
		if reply.Agree != test.agree || !strings.Contains(verdict(reply), test.says) {
			t.Errorf("%s: %+v, %s", name, reply, verdict(reply))
		}
		if test.group.Leader != nil && reply.Members[1].Role != admin.RoleVoter {
			t.Errorf("%s: the leader's word on the role is lost", name)
		}
		if lag := reply.Members[1].Lag; (name == "behind") != (lag == 2) {
			t.Errorf("%s: nn2 is %d entries behind", name, lag)
		}
	}
}

func TestProgressBar(t *testing.T) {
	var none *progress
	none.add(5)
	none.end(nil)
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	for _, size := range []int64{-1, 0, 100} {
		for _, failure := range []error{nil, errors.New("broken")} {
			bar := (&app{stderr: null}).newProgress(t.Context(), "name", size)
			if bar == nil {
				t.Fatal("no bar")
			}
			bar.add(60)
			bar.end(failure) // must return
		}
	}
	if bar := (&app{stderr: &bytes.Buffer{}}).newProgress(t.Context(), "name", 1); bar != nil {
		t.Error("a bar where there is no terminal")
	}
}

func TestShortfall(t *testing.T) {
	for want, r := range map[string]client.UploadResult{
		"stored, but 23 of 25 chunks have 2 of 3 replicas":                     {Chunks: 25, Replication: 3, UnderReplicated: 23, LeastReplicas: 2},
		"stored, but 1 of 2 chunks have at least 2, but fewer than 5 replicas": {Chunks: 2, Replication: 5, UnderReplicated: 1, LeastReplicas: 2},
	} {
		if got := shortfall(r); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestLocalTarget(t *testing.T) {
	dir := t.TempDir()
	for _, test := range []struct{ remote, local, want string }{
		{"/d/f", "", "f"}, {"/d/f", "-", "-"}, {"/d/f", "x", "x"}, {"/d/f", dir, dir + "/f"},
		{"/d/-", "", "./-"}, {"/d/-", ".", "./-"}, {"/d/-", "-", "-"}, {"/d/-", dir, dir + "/-"},
	} {
		path, err := dfs.ParsePath(test.remote)
		if err != nil {
			t.Fatal(err)
		}
		var rest []string
		if test.local != "" {
			rest = []string{test.local}
		}
		if got := localTarget(path.Name(), rest); got != test.want {
			t.Errorf("download %s %s: to %q, want %q", test.remote, test.local, got, test.want)
		}
	}
}

// TestPlainTime: nobody is told of contexts.
func TestPlainTime(t *testing.T) {
	var said bytes.Buffer
	a := &app{name: "dfs", stderr: &said}
	a.complain(fmt.Errorf("http://host1:8000: %w", context.DeadlineExceeded))
	if said.String() != "dfs: http://host1:8000: the time was up\n" {
		t.Errorf("got %q", said.String())
	}
}
