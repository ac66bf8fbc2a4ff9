package files

import (
	"runtime/metrics"
	"testing"
)

func TestThriftIsForOneLongTransfer(t *testing.T) {
	percent := func() uint64 {
		sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	usual := percent()
	for _, row := range []struct {
		gogc  string
		moves []int64
		want  uint64
	}{
		{"", []int64{longTransfer - 1}, usual},
		{"", []int64{longTransfer - 1, 1, longTransfer}, lowGCPercent},
		{"200", []int64{longTransfer}, usual},
	} {
		t.Setenv("GOGC", row.gogc)
		var gc gcTuner
		for _, bytes := range row.moves {
			gc.add(bytes)
		}
		during := percent()
		if gc.end(); during != row.want || percent() != usual {
			t.Errorf("%+v: %d %% during the transfer, and %d %% after it", row, during, percent())
		}
	}
}
