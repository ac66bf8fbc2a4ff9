package health

import (
	"strings"
	"testing"
)

// reporting makes all NameNodes report that they are fit.
func reporting(s *Status) {
	s.Limits = []Limit{{Name: NamespaceMemory, Used: 70 << 20, Max: 1 << 30}}
	for i := range s.NameNodes {
		s.NameNodes[i].Fitness = &Fitness{
			Applied: 100, Settled: 90, StateBytes: 70 << 20, StateLimit: 1 << 30, SnapshotBytes: 300 << 20, Free: 1 << 40, Reaches: []string{"nn1", "nn2", "nn3"},
		}
	}
}

func TestOnlyFitVotersCount(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(second, third *Fitness)
		state   State
		says    string
		mayStop string
	}{
		"all are fit": {func(_, _ *Fitness) {}, Healthy, "", "nn1 nn2 nn3"},
		"replay":      {func(f, _ *Fitness) { f.Applied = 89 }, Repairing, "up to entry 89 of 90", "nn2"},
		"memory":      {func(f, _ *Fitness) { f.StateLimit = 64 << 20 }, AtRisk, "64.0 MiB of memory", "nn2"},
		"space":       {func(f, _ *Fitness) { f.Free = 500 << 20 }, AtRisk, "608.0 MiB for two snapshots", "nn2"},
		"two lack space": {func(second, third *Fitness) {
			second.Free = 500 << 20
			third.Free = 500 << 20
		}, AtRisk, "nn3 does not count", "nn2 nn3"},
		"a cut link": {func(second, third *Fitness) {
			second.Reaches = []string{"nn1"}
			third.Reaches = []string{"nn1"}
		}, AtRisk, "it cannot reach nn3", "nn2 nn3"},
	} {
		s := well()
		reporting(s)
		c.change(s.NameNodes[1].Fitness, s.NameNodes[2].Fitness)
		s.Judge()
		var mayStop []string
		for _, n := range s.NameNodes {
			if obstacle, _ := s.QuorumWithout([]string{n.ID}); obstacle == "" {
				mayStop = append(mayStop, n.ID)
			}
		}
		obstacle, lasting := s.QuorumWithout([]string{"nn1"})
		if s.State != c.state || strings.Join(mayStop, " ") != c.mayStop || !strings.Contains(obstacle, c.says) || lasting {
			t.Errorf("%s: the state is %s, %v may stop, and the leader may not because %q", name, s.State, mayStop, obstacle)
		}
	}
}

func TestNobodyHasToReachAVoterThatIsDown(t *testing.T) {
	s := well()
	reporting(s)
	s.NameNodes[2] = NameNode{ID: "nn3", Role: "voter"}
	s.NameNodes[0].Fitness.Reaches = []string{"nn2"}
	s.NameNodes[1].Fitness.Reaches = []string{"nn1"}
	if s.Judge(); s.Has(NameNodeUnfit) {
		t.Errorf("%+v", s.Findings)
	}
}

func TestTheStatusNamesTheNameNodeThatIsCutOff(t *testing.T) {
	for name, c := range map[string]struct {
		reaches [3]string // by nn1, which leads, nn2 and nn3
		named   string
	}{
		"in both directions": {[3]string{"nn2", "nn1", ""}, "nn3"},
		"incoming":           {[3]string{"nn2", "nn1", "nn1 nn2"}, "nn3"},
		"outgoing":           {[3]string{"nn2 nn3", "nn1 nn3", ""}, "nn3"},
		"the leader":         {[3]string{"", "nn3", "nn2"}, "nn1"},
		"both followers":     {[3]string{"", "nn1", "nn1"}, "nn2 nn3"},
	} {
		s := well()
		reporting(s)
		for i, ids := range c.reaches {
			s.NameNodes[i].Fitness.Reaches = strings.Fields(ids)
		}
		s.Judge()
		var named []string
		for _, f := range s.Findings {
			if f.State == AtRisk {
				named = append(named, f.Subject)
			}
		}
		if strings.Join(named, " ") != c.named {
			t.Errorf("%s: the status names %v, want %s: %+v", name, named, c.named, s.Findings)
		}
		if obstacle, _ := s.QuorumWithout([]string{"nn2"}); obstacle == "" && c.named != "nn2 nn3" {
			t.Errorf("%s: nn2 may stop, too", name)
		}
	}
}
