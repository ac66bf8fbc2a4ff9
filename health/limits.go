package health

import (
	"fmt"
	"strings"
	"time"
)

// The causes about bounds of the state, and about lack of space.
const (
	LimitNear    Cause = "limit_near"    // notice: a table of the metadata is at 75 % of its limit, or the namespace will be full before the disks; at risk from 90 % of the namespace's memory; see docs/limits.md
	LimitReached Cause = "limit_reached" // at risk: a table of the metadata is at its limit; see docs/limits.md
	BelowPolicy  Cause = "below_policy"  // at risk: there is no space to raise files to their policy

	BackupIncomplete Cause = "backup_incomplete" // at risk: chunks that the newest namespace backup may need are deleted
)

// NamespaceMemory names the Limit, in bytes, at which the leader refuses all that adds metadata.
// It is the memory that a majority of the voters has.
const NamespaceMemory = "namespace_memory"

// Percentages of a limit.
const (
	memoryForecast = 25 // from here on, there are enough files to forecast when the namespace's memory is full
	limitNotice    = 75 // from here on, any limit gets a notice
	memoryRisk     = 90 // from here on, the namespace's memory puts the cluster at risk
)

// Limit is how full a bounded table of the NameNodes is.
type Limit struct {
	Name string `json:"name"`
	Used int64  `json:"used"`
	Max  int64  `json:"max"`
}

// BackupLoss describes what namespace backups can no longer restore. The cluster keeps the deleted chunks that a
// backup refers to, but only while there is space.
type BackupLoss struct {
	Chunks int64 `json:"chunks"` // how many deleted chunks the newest backup may need

	// Until is the time up to which backups may lack chunks. It is zero if that is over a day ago.
	Until time.Time `json:"until,omitzero"`
}

func (e *evaluator) backupLoss() {
	if e.BackupLoss.Chunks == 0 {
		return
	}
	e.add(BackupIncomplete, AtRisk, "",
		fmt.Sprintf("The newest namespace backup may not restore files that were changed or deleted since: %s could not be held back for it.", counted(e.BackupLoss.Chunks, "chunk", "chunks")),
		"Take a new backup with `dfs admin backup FILE`, or wait for the next scheduled one. It stays whole while each DataNode has a fifth of its space free.")
}

// limits reports the tables of the NameNodes that are near their limit, or at it.
func (e *evaluator) limits() {
	for _, l := range e.Limits {
		if l.Max <= 0 {
			continue
		}
		if 100*l.Used < limitNotice*l.Max {
			if l.Name == NamespaceMemory {
				e.memoryBeforeDisks(l)
			}
			continue
		}
		cause, state := LimitNear, Healthy
		if l.Used >= l.Max {
			cause, state = LimitReached, AtRisk
		}
		if l.Name == NamespaceMemory {
			e.memory(l, cause, state)
			continue
		}
		e.add(cause, state, l.Name, fmt.Sprintf("There are %d %s, and the limit is %d.", l.Used, strings.ReplaceAll(l.Name, "_", " "), l.Max),
			"Remove those that are not needed; docs/limits.md says what happens at each limit.")
	}
}

// memory reports that the namespace is near or at the limit of its memory. It raises state to AtRisk earlier than
// for other limits, because all writes fail at this one.
func (e *evaluator) memory(l Limit, cause Cause, state State) {
	if 100*l.Used >= memoryRisk*l.Max {
		state = AtRisk
	}
	reason := fmt.Sprintf("The namespace takes %s of its %s of memory; at the limit, writes fail.", Size(l.Used), Size(l.Max))
	if cause == LimitReached {
		reason = fmt.Sprintf("The namespace is full: it takes all its %s of memory, and writes fail.", Size(l.Max))
	}
	if len(e.MemoryLimitSetBy) > 0 {
		reason += fmt.Sprintf(" The memory of %s sets the limit.", listed(e.MemoryLimitSetBy))
	}
	e.add(cause, state, l.Name, reason, e.withChunkSize("Delete files, versions or snapshots, and run `dfs trash empty --all`.",
		e.either("Or raise memory under namenode in the config.yaml of those servers, and restart them one at a time.", "Or raise -memory of those NameNodes, and restart them one at a time."))...)
}

// withChunkSize appends the advice to use larger chunks, if that would save much of the namespace's memory: there
// are over four chunks for each name, and the average chunk has 4 MiB or less.
func (e *evaluator) withChunkSize(advice ...string) []string {
	const chunksPerName = 4
	fewChunks := e.Totals.Chunks <= chunksPerName*e.Totals.Names
	largeChunks := e.Totals.Bytes > e.Totals.Chunks*usualChunk
	if fewChunks || largeChunks {
		return advice
	}
	return append(advice, "Most of that memory holds the chunks of large files. After `dfs admin config set chunk-size 16MiB`, new ones have a quarter as many; docs/plan.md says what that costs.")
}

// memoryBeforeDisks gives a notice if, at the present mix of files, the namespace will be full
// while the disks have space.
func (e *evaluator) memoryBeforeDisks(l Limit) {
	used, free := float64(e.Capacity.RawUsed), float64(e.Capacity.RawFree)
	if 100*l.Used < memoryForecast*l.Max || free == 0 {
		return
	}
	diskShare := used / (used + free)
	memoryShare := float64(l.Used) / float64(l.Max)
	finalDiskShare := diskShare / memoryShare // how full the disks will be when the memory is full
	if finalDiskShare >= NearFullShare {
		return
	}
	reason := fmt.Sprintf("With files like the present ones, the namespace will fill its %s of memory when the disks are %.0f %% full.", Size(l.Max), 100*finalDiskShare)
	e.add(LimitNear, Healthy, l.Name, reason, e.withChunkSize("Plan more memory for the NameNodes; docs/limits.md has the sizing.")...)
}

func (e *evaluator) belowPolicy() {
	if e.Chunks.BelowPolicy > 0 {
		e.add(BelowPolicy, AtRisk, "", fmt.Sprintf("Files of %s have fewer replicas than their storage policy, and there is no space for more.", Size(e.Chunks.BelowPolicy)),
			"Delete files, or add a disk or a "+e.either("machine", "DataNode")+"; `dfs policy show DIR` shows what waits.")
	}
}
