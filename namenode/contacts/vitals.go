package contacts

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxReason     = 20  // bytes of the word why a DataNode takes no chunks
	maxFileSystem = 32  // hexadecimal digits of the ID of a file system
	maxDir        = 200 // bytes of the name of a data directory that are kept
)

// Heard notes what a heartbeat says besides what goes into the state: why the DataNode takes no
// chunks, and its vitals. What cannot be so is left out.
func (c *DataNodes) Heard(request *protocol.HeartbeatRequest) {
	var vitals health.Vitals
	if request.Vitals != nil {
		vitals = *request.Vitals
		vitals.Disks = slices.Clone(vitals.Disks)
	}
	for i := range vitals.Disks {
		d := &vitals.Disks[i]
		d.Dir, d.Reason = strings.Clone(dfs.Printable(d.Dir[:min(len(d.Dir), maxDir)])), word(d.Reason)
		if len(d.FileSystem) > maxFileSystem || strings.Trim(d.FileSystem, "0123456789abcdef") != "" {
			d.FileSystem = ""
		}
	}
	if vitals.Scrub.Started = vitals.Scrub.Started.UTC(); vitals.Scrub.Started.Year() < 1970 || vitals.Scrub.Started.Year() > 9000 {
		vitals.Scrub.Started = time.Time{} // JSON has years of four digits
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[request.ID]
	if k == nil {
		return
	}
	k.vitals = vitals
	// A reason is shown while the state says that the DataNode takes no chunks. The state
	// learns later than this that it does again, so the last reason stays.
	if request.Unwritable {
		k.reason = word(request.Reason)
	}
}

// word is a reason, or "" for what is no single word.
func word(reason string) string {
	if len(reason) > maxReason || strings.Trim(reason, "abcdefghijklmnopqrstuvwxyz_") != "" {
		return ""
	}
	return reason
}

// Describe adds what is known of a DataNode to its status.
func (c *DataNodes) Describe(node *health.DataNode) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[dfs.NodeID(node.ID)]
	if k == nil {
		return
	}
	node.Version, node.ClockOffset = k.version, k.skew.Seconds()
	if k.heard.After(k.lost) { // else it may simply have ended
		node.Unreachable = k.problem
	}
	node.Refused = k.refusal != nil && time.Since(k.heard) < c.SuspectAfter
	if !node.Writable {
		node.Reason = k.reason
	}
	if len(k.vitals.Disks) > 0 {
		node.Vitals = k.vitals // whose list is replaced, never changed
	}
}

// Show adds what is known of a DataNode to what others are told of it.
func (c *DataNodes) Show(info *protocol.NodeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.nodes[info.ID]
	if k == nil {
		return
	}
	info.Version = k.version
	if !info.Writable {
		info.Reason = k.reason
	}
	k.forgetHints(time.Now())
	var problems []string
	if k.problem != "" {
		problems = append(problems, k.problem)
	} else if len(k.hints) > 0 {
		problems = append(problems, listed(slices.Sorted(maps.Keys(k.hints)))+" cannot reach it")
	}
	if problem := clockProblem(k.skew, c.ID); problem != "" {
		problems = append(problems, problem)
	}
	info.Problem = strings.Join(problems, "; ")
}
