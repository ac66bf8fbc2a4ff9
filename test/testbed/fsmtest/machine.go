package fsmtest

import (
	"bytes"
	"cmp"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Machine numbers and stamps its own log entries. Only one goroutine may change it.
type Machine struct {
	*fsm.Machine
	Index uint64    // of the last entry
	Time  time.Time // of the next entries; zero means the present

	t testing.TB
}

// New returns an empty Machine. The test fails if it halts.
func New(t testing.TB) *Machine {
	return &Machine{Machine: fsm.New(func(err error) { t.Error(err) }), t: t}
}

// Try applies a command that may be refused.
func (m *Machine) Try(command fsm.Command) (fsm.Result, error) {
	m.Index++
	return m.Machine.Apply(m.Index, fsm.Encode(command, "", cmp.Or(m.Time, time.Now())))
}

// Apply applies a command that has to succeed.
func (m *Machine) Apply(command fsm.Command) fsm.Result {
	m.t.Helper()
	result, err := m.Try(command)
	if err != nil {
		m.t.Fatalf("%T: %v", command, err)
	}
	return result
}

// Register adds a DataNode at http://id, in its first incarnation.
func (m *Machine) Register(id dfs.NodeID) fsm.NodeNum {
	m.t.Helper()
	return m.Apply(&fsm.RegisterNode{ID: id, URL: "http://" + string(id), Instance: string(id), Incarnation: 1}).Node
}

// Reload replaces the state by what its snapshot says.
func (m *Machine) Reload() {
	m.t.Helper()
	var snapshot bytes.Buffer
	if err := m.Freeze().WriteSnapshot(&snapshot); err != nil {
		m.t.Fatal(err)
	}
	state, err := fsm.ReadSnapshot(&snapshot)
	if err != nil {
		m.t.Fatal(err)
	}
	m.Replace(state)
}

// Path parses a path that has to be valid.
func Path(t testing.TB, text string) dfs.Path {
	t.Helper()
	path, err := dfs.ParsePath(text)
	if err != nil {
		t.Fatal(err)
	}
	return path
}
