package member

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TestFittingCommands: a group is never longer than a log entry may be, nor has
// more commands, and an entry that is too long by itself goes alone.
func TestFittingCommands(t *testing.T) {
	of := func(lengths ...int) (commands [][]byte) {
		for _, length := range lengths {
			commands = append(commands, make([]byte, length))
		}
		return commands
	}
	const most = cluster.MaxEntrySize
	for name, test := range map[string]struct {
		commands [][]byte
		want     int
	}{
		"one":          {of(5), 1},
		"some":         {of(5, 6, 7), 3},
		"too long":     {of(most+1, 5), 1},
		"before it":    {of(5, most+1), 1},
		"just fit":     {of(most/2-fsm.GroupOverhead, most/2-fsm.GroupOverhead), 2},
		"do not":       {of(most/2, most/2), 1},
		"many":         {of(make([]int, 1000)...), fsm.MaxGroup},
		"exactly many": {of(make([]int, fsm.MaxGroup)...), fsm.MaxGroup},
	} {
		t.Run(name, func(t *testing.T) {
			got := fitting(test.commands)
			if got != test.want {
				t.Fatalf("%d fit; want %d", got, test.want)
			}
			if size := len(fsm.EncodeGroup(test.commands[:got])); got > 1 && size > most {
				t.Fatalf("the group has %d bytes", size)
			}
		})
	}
}

// appliedAtOnce is a group whose log is the state machine.
type appliedAtOnce struct {
	Raft
	machine *fsm.Machine
}

func (g appliedAtOnce) Apply(_ context.Context, entry []byte) (any, error) {
	return g.machine.ApplyGroup(1, entry)
}

// TestOutcomeOfWhatCannotBeRead: others may carry out what this NameNode halts at.
func TestOutcomeOfWhatCannotBeRead(t *testing.T) {
	self := New("nn1", hclog.NewNullLogger())
	self.Raft = appliedAtOnce{machine: self.Machine}
	p := NewProposer(t.Context(), self, nil)
	defer p.Close()
	raise := fsm.Encode(&fsm.RaiseLevel{Level: fsm.MaxLevel + 1, Needs: "99.9"}, "", time.Now())
	for _, result := range p.apply(t.Context(), [][]byte{raise, raise}) {
		if dfs.CodeOf(result.Err) != dfs.UnknownOutcome {
			t.Errorf("%v", result.Err)
		}
	}
}
