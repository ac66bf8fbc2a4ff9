//go:build linux

package faults

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestFlags(t *testing.T) {
	line := []string{"datanode", "-id", "dn1", "-self", "http://here"}
	for _, test := range []struct{ flag, value, want string }{
		{"-self", "http://there", "datanode -id dn1 -self http://there"},
		{"-self", "", "datanode -id dn1"},
		{"-rack", "r1", "datanode -id dn1 -self http://here -rack r1"},
		{"-rack", "", "datanode -id dn1 -self http://here"},
	} {
		if got := strings.Join(withFlag(line, test.flag, test.value), " "); got != test.want {
			t.Errorf("%s %q: %s", test.flag, test.value, got)
		}
	}
	moved := atAddress([]string{"-raft-addr", "127.88.1.10:7288", "-peers", "nn1=127.88.1.10:7288@http://127.88.1.10:7188,nn9=127.88.1.18:7288@http://127.88.1.18:7188"}, "127.88.1.10", "127.88.1.14")
	if got, want := strings.Join(moved, " "), "-raft-addr 127.88.1.14:7288 -peers nn1=127.88.1.14:7288@http://127.88.1.14:7188,nn9=127.88.1.18:7288@http://127.88.1.18:7188"; got != want {
		t.Errorf("moved: %s", got)
	}
}

// TestNumbers: nobody gets an ID or an address that somebody else has.
func TestNumbers(t *testing.T) {
	b := &Bed{t: t, stake: &stake{number: 7}, dir: t.TempDir()}
	add := func(list *[]*node, id string, number int) {
		n := b.newNode("nn", number)
		n.id = id
		*list = append(*list, n)
	}
	add(&b.nodes, "nn1", 1)
	add(&b.retired, "nn2", 2)
	add(&b.strays, "nn1x1", 4)
	add(&b.dropped, "nn1x2", 5)
	add(&b.nodes, "nn3", 6) // it has moved
	if got := b.freeNumber(); got != 5 {
		t.Errorf("number %d", got)
	}
	add(&b.nodes, "nn5", 5)
	if got := b.freeNumber(); got != 7 {
		t.Errorf("number %d", got)
	}
}

// TestCopies: a copy runs beside the original and is none of the NameNodes; one
// that has moved is.
func TestCopies(t *testing.T) {
	Duration(t)
	b := New(t, Options{NameNodes: 1})
	running := b.CopyDir("nn1")
	b.Stop("nn1")
	dir := b.CopyDir("nn1")
	if running == dir {
		t.Error("two copies lie at the same place")
	}
	b.Start("nn1")
	copied := b.AddCopy("nn1", dir)
	if !b.Running(copied) || !b.Running("nn1") || b.URL(copied) == b.URL("nn1") || slices.Contains(b.NameNodes(), copied) {
		t.Errorf("%s at %s, nn1 at %s, NameNodes %v", copied, b.URL(copied), b.URL("nn1"), b.NameNodes())
	}
	b.DropCopy(copied)
	b.Kill("nn1")
	mark := filepath.Join(b.Dir("nn1"), "mark")
	if err := os.WriteFile(mark, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	b.PutBack("nn1", dir)
	if _, err := os.Stat(mark); err == nil {
		t.Error("what is not in the copy is still there")
	}
	at, from := b.URL("nn1"), b.Dir("nn1")
	old := b.Move("nn1")
	if b.URL(old) != at || b.Dir(old) != from || b.URL("nn1") == at || b.Dir("nn1") == from {
		t.Errorf("moved from %s, %s to %s, %s", b.URL(old), b.Dir(old), b.URL("nn1"), b.Dir("nn1"))
	}
	if _, err := os.Stat(filepath.Join(b.Dir("nn1"), "identity.json")); err != nil {
		t.Errorf("it has not taken its directory along: %v", err)
	}
}

// TestLostDirs: what was taken from a node is not there, and is there again.
func TestLostDirs(t *testing.T) {
	Duration(t)
	b := New(t, Options{NameNodes: 1, NameNodeDisk: Disk{Kind: Ext4, Size: 64 << 20}})
	b.Kill("nn1")
	files := len(b.Found("nn1"))
	there := func(when string, want int) {
		t.Helper()
		if got := len(b.Found("nn1")); got != want {
			t.Errorf("%s: %d files are there, not %d", when, got, want)
		}
	}
	if files == 0 {
		t.Fatal("a NameNode keeps no files")
	}
	b.MoveDirAway("nn1")
	there("moved away", 0)
	b.MoveDirBack("nn1")
	there("moved back", files)
	b.MountOver("nn1")
	there("mounted over", 0)
	b.UnmountOver("nn1")
	there("nothing mounted over it", files)
	b.PullDisk("nn1")
	there("unmounted", 0)
	b.PutBackDisk("nn1")
	there("mounted again", files)
	b.RemoveDir("nn1")
	there("removed", 0)
}

// TestSecondAddress: a DataNode can be heard and not be reached.
func TestSecondAddress(t *testing.T) {
	Duration(t)
	b := New(t, Options{NameNodes: 1, DataNodes: 1, Network: Namespaces})
	b.UseSecond("dn1")
	b.Restart("dn1")
	b.WaitReady()
	reached := func() bool {
		return exec.Command("nsenter", "--net=/run/netns/"+b.node("nn1").netns, "--", "timeout", "1", "bash", "-c", "exec 3<>/dev/tcp/"+b.second("dn1")+"/7188").Run() == nil
	}
	b.WaitUntil("it is reached", reached)
	b.CutFromSecond("nn1", "dn1")
	if reached() {
		t.Error("reached although the way there is cut")
	}
	b.HealFromSecond("nn1", "dn1")
	b.WaitUntil("it is reached again", reached)
	b.TakeSecond("dn1")
	if reached() {
		t.Error("reached at an address that it does not have")
	}
	b.GiveSecond("dn1")
	b.WaitUntil("it is reached again", reached)
}
