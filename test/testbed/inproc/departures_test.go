package inproc_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestTheHistoryIsTheSameAfterEachFailover(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 2)
		inproc.Put(t, c, "/team/reports/q1", []byte("x"))
		if err := errors.Join(c.Rename(t.Context(), "/team/reports/q1", "/team/q1"), c.Remove(t.Context(), "/team/reports")); err != nil {
			t.Fatal(err)
		}
		want, err := c.History(t.Context(), "/team/reports")
		if err != nil || len(want.Records) != 2 {
			t.Fatalf("the history is %+v, %v", want, err)
		}
		for range 3 {
			restartLeader(t, cluster, c)
			if got, err := c.History(t.Context(), "/team/reports"); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("the history is %+v, %v; want %+v", got, err, want)
			}
		}
	})
}
