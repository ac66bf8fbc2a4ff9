package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// DiskChangeTimeout is how long a DataNode may take to add or remove a directory: its disk may
// have to spin up.
const DiskChangeTimeout = 40 * time.Second

// AddDiskRequest is the body of POST /disks/add.
type AddDiskRequest struct {
	Dir string `json:"dir" dfs:"required"` // absolute; it may end in :ssd or :hdd
}

// RemoveDiskRequest is the body of POST /disks/remove.
type RemoveDiskRequest struct {
	Dir        string `json:"dir" dfs:"required"`
	ReportOnly bool   `json:"report_only,omitempty"` // change nothing
	Abandon    bool   `json:"abandon,omitempty"`     // remove a directory that has failed, with whatever it holds
	// ReduceRedundancy lets the drain give up replicas that do not fit and have a verified copy elsewhere.
	ReduceRedundancy bool `json:"reduce_redundancy,omitempty"`
}

// The states of a data directory.
const (
	DiskInService = "in_service"
	DiskDraining  = "draining"
	DiskFailed    = "failed" // it cannot be read, so it cannot be drained
	DiskRemoved   = "removed"
)

// DiskReply says how a data directory is doing after a request.
type DiskReply struct {
	Dir     string `json:"dir"`
	Kind    string `json:"kind,omitempty"` // ssd or hdd
	State   string `json:"state"`
	Chunks  int64  `json:"chunks"` // that it holds
	Bytes   int64  `json:"bytes"`
	Problem string `json:"problem,omitempty"` // why its drain is held up
	// LossReported, for a directory that has failed, says that the NameNodes know which chunks are gone.
	LossReported bool `json:"loss_reported,omitempty"`
	// InDoubt says that the NameNodes may count replicas that are lost: the disk hangs, or the DataNode
	// has not reported in full since its start.
	InDoubt bool `json:"in_doubt,omitempty"`
}

// FreeByFileSystem returns the free bytes of each file system on which the DataNode takes chunks.
// It returns nil unless the heartbeat lists all its disks.
func (r *HeartbeatRequest) FreeByFileSystem() (free []int64) {
	if r.Vitals == nil || len(r.Vitals.Disks) >= health.MaxDisks { // a full list may have been cut short
		return nil
	}
	counted := make(map[string]bool)
	for _, d := range r.Vitals.Disks {
		if d.Free <= 0 || d.Draining || counted[d.FileSystem] {
			continue
		}
		if d.FileSystem != "" { // a disk whose file system is unknown counts by itself
			counted[d.FileSystem] = true
		}
		free = append(free, d.Free)
	}
	return free
}
