package raftport

import "testing"

func TestADoubtedLeaderIsNotDeposed(t *testing.T) {
	doubts, told := false, 0
	view := noView()
	view.Term = func() uint64 { return 6 }
	view.NewLeader = func() { doubts, told = true, told+1 }
	view.DoubtsLeader = func() bool { return doubts }
	rc := &receiver{view: view}
	for i, step := range []struct {
		sender   reign
		compared bool // the leader has confirmed the committed entries before
		refused  bool
		told     int
	}{
		{reign{"nn3", 5}, false, true, 1},
		{reign{"nn3", 5}, false, true, 1},
		{reign{"nn3", 5}, true, false, 1},
		{reign{"nn3", 7}, false, false, 2},
		{reign{"nn2", 7}, false, false, 3},
	} {
		doubts = doubts && !step.compared
		if err := rc.judgeLeader(step.sender); (err != nil) != step.refused || told != step.told {
			t.Errorf("step %d: %v, after %d new leaders", i, err, told)
		}
	}
}
