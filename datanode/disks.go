package datanode

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file serves `dfs admin disk`: it adds and removes data directories while the node runs. To remove a directory
// begins a drain, which moves its chunks to the other disks; the response describes the progress.

// maxDirLength bounds the path of a directory in a request, in bytes.
const maxDirLength = 1024

// diskEndpoints add and remove data directories.
func (s *server) diskEndpoints() []endpoint {
	return []endpoint{
		{protocol.AddDisk, func(w http.ResponseWriter, r *http.Request) error {
			add := func(q protocol.AddDiskRequest) (protocol.DiskReply, error) { return s.addDisk(r.Context(), q) }
			return jsonHandler(s, protocol.AddDisk, add)(w, r)
		}},
		{protocol.RemoveDisk, func(w http.ResponseWriter, r *http.Request) error {
			remove := func(q protocol.RemoveDiskRequest) (protocol.DiskReply, error) {
				return s.removeDisk(r.Context(), q)
			}
			return jsonHandler(s, protocol.RemoveDisk, remove)(w, r)
		}},
	}
}

// isFullPath tells whether a path is absolute and printable, and has no ".." element.
func isFullPath(path string) bool {
	return filepath.IsAbs(path) && dfs.Printable(path) == path && !strings.Contains(path+"/", "/../")
}

// parseDir validates an absolute path, and splits off the kind of disk (SSD or hard disk) that the text may name.
func parseDir(text string) (string, disk.Kind, error) {
	if len(text) > maxDirLength || !isFullPath(text) {
		return "", "", dfs.Errorf(dfs.Invalid, "%.200q is not the full path of a directory, like /disk2/dfs", text)
	}
	dir, kind := disk.SplitKind(text)
	return filepath.Clean(dir), kind, nil
}

func (s *server) addDisk(ctx context.Context, request protocol.AddDiskRequest) (protocol.DiskReply, error) {
	dir, kind, err := parseDir(request.Dir)
	if err != nil {
		return protocol.DiskReply{}, err
	}
	if err := s.store.AddDir(ctx, dir, kind); err != nil {
		return protocol.DiskReply{}, err
	}
	return s.describeDisk(ctx, dir)
}

func (s *server) removeDisk(ctx context.Context, request protocol.RemoveDiskRequest) (protocol.DiskReply, error) {
	dir, _, err := parseDir(request.Dir)
	if err != nil {
		return protocol.DiskReply{}, err
	}
	switch {
	case request.ReportOnly: // change nothing, only describe the directory
	case request.ReduceRedundancy: // chunks that do not fit may be deleted if another node has a copy
		err = s.store.RemoveDirWith(ctx, dir, request.Abandon, drainPeers{s})
	default:
		err = s.store.RemoveDir(ctx, dir, request.Abandon)
	}
	if err != nil {
		return protocol.DiskReply{}, err
	}
	return s.describeDisk(ctx, dir)
}

func (s *server) describeDisk(ctx context.Context, dir string) (protocol.DiskReply, error) {
	status, removed, err := s.store.Dir(ctx, dir)
	reply := protocol.DiskReply{Dir: dir, Kind: string(status.Kind), State: protocol.DiskInService, Chunks: status.Chunks, Bytes: status.Used}
	// The reply may be outdated if the disk hangs, or if the node has not reported all its chunks since it started.
	reply.InDoubt = status.Obstacle == disk.Unresponsive || !s.losses.isUpToDate()
	switch {
	case removed:
		reply.State = protocol.DiskRemoved
	case status.Gone: // out of service
		reply.State = protocol.DiskFailed
		reply.LossReported = s.losses.isReported(status.ID)
	case status.Draining:
		reply.State = protocol.DiskDraining
		reply.Problem = status.DrainProblem
	}
	return reply, err
}

// lossReports remembers which failed directories have had their lost chunks reported to the NameNodes. Before
// that report, the NameNodes cannot tell whether such a directory had the last replica of a chunk.
type lossReports struct {
	mu       sync.Mutex
	reported map[string]bool // by the ID of the volume; empty until the first call of record
}

// record marks the failed directories that have no chunks left as reported. It is called after a heartbeat that
// left no change unreported, with the state of the directories from just before that heartbeat.
func (l *lossReports) record(volumes []chunkstore.VolumeStatus) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, v := range volumes {
		l.reported[v.ID] = v.Gone && v.Chunks == 0
	}
}

// isUpToDate tells whether the NameNodes have heard what was lost while this node was not running.
func (l *lossReports) isUpToDate() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.reported) > 0
}

func (l *lossReports) isReported(volume string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reported[volume]
}
