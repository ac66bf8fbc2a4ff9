package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/event"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxAnnounced is how many names a tree that appears at once may have for each to get an event.
const maxAnnounced = 1024

func (s *State) emit(e event.Event) {
	if s.level >= NamespaceLevel {
		s.events.Add(e)
	}
}

// emitFile tells of a file that has taken the place of old, which may be nil.
func (s *State) emitFile(path dfs.Path, old *tree.Inode) {
	kind := event.Create
	if old != nil {
		kind = event.Modify
	}
	s.emit(event.Event{Type: kind, Path: path})
}

// emitParents tells of the last count directories of a path, from the top.
func (s *State) emitParents(dir dfs.Path, count int) {
	if count > 0 {
		s.emitParents(dir.Parent(), count-1)
		s.emit(event.Event{Type: event.Mkdir, Path: dir})
	}
}

// makeParents makes the directory dir, in which a place is, and returns its ID.
func (s *State) makeParents(at tree.Place, dir dfs.Path, implicit bool) uint64 {
	s.emitParents(dir, len(at.Missing))
	return s.tree.MakeParents(at, s.clock, implicit)
}

// emitArrival tells of a copy or of something from the trash that has taken the place of old.
func (s *State) emitArrival(path dfs.Path, n, old *tree.Inode) {
	if old != nil && (old.Directory || n.Directory) {
		s.emit(event.Event{Type: event.Delete, Path: path})
		old = nil
	}
	if !n.Directory {
		s.emitFile(path, old)
		return
	}
	inside, _ := s.tree.Usage(n)
	large := inside.Files+inside.Directories > maxAnnounced
	if s.emit(event.Event{Type: event.Mkdir, Path: path, Tree: large}); large {
		return
	}
	s.tree.Children(n.ID, "", func(child *tree.Inode) bool {
		if below, err := path.Join(child.Name); err == nil { // else no path leads there
			s.emitArrival(below, child, nil)
		}
		return true
	})
}

// Events returns the latest changes. The Feed must not be changed.
func (s *State) Events() *event.Feed { return &s.events }
