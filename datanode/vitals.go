package datanode

import (
	"github.com/prometheus/client_golang/prometheus"
	model "github.com/prometheus/client_model/go"

	"github.com/dfs-go/dfs-go/health"
)

// vitals is what the leader shows of this node besides what it acts on. It waits for no disk.
func (h *heartbeater) vitals() *health.Vitals {
	scrub := h.scrubbed()
	v := &health.Vitals{
		Scrub:       health.Scrub{Started: scrub.Started, Done: scrub.Done, Chunks: scrub.Chunks, Damaged: scrub.Damaged},
		Quarantined: h.store.Quarantined(), ReadBytes: valueOf(h.metrics.sent), WrittenBytes: valueOf(h.metrics.received),
	}
	volumes := h.store.Volumes()
	for _, d := range volumes[:min(len(volumes), health.MaxDisks)] {
		v.Disks = append(v.Disks, health.Disk{Dir: d.Dir, Capacity: d.Capacity, Used: d.Used, Free: d.Free, Reason: string(d.Obstacle)})
	}
	return v
}

func valueOf(counter prometheus.Counter) int64 {
	var m model.Metric
	_ = counter.Write(&m) // fails for no counter
	return int64(m.GetCounter().GetValue())
}
