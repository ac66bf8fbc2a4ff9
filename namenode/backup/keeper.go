package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/durable"
	"github.com/dfs-go/dfs-go/internal/owner"
)

const (
	retryAfter   = 5 * time.Minute  // after a failure, if the interval is not shorter
	writeTimeout = 10 * time.Minute // for one backup, before the disk is taken to hang
	stopTimeout  = 2 * time.Second  // that the stop of a NameNode waits for one
	clusterPoll  = time.Second      // until there is anything to back up
)

// KeeperConfig says which backups a Keeper keeps, and of what.
type KeeperConfig struct {
	ID       dfs.NodeID // of the NameNode whose backups they are
	Dir      string
	Interval time.Duration // between two of them
	Keep     int           // how many

	ClusterID func() dfs.ClusterID               // "" until there is anything to back up
	Freeze    func() (*fsm.State, Header, error) // the state as it is now, and what it cannot say itself
	Now       func() time.Time
	Failed    func() // is called when a backup fails
	Logger    hclog.Logger
}

// Keeper keeps backups of one NameNode in a directory.
type Keeper struct {
	KeeperConfig
	newest atomic.Pointer[keptBackup] // that is good; nil for none

	failing string       // how the last one failed, "" when it did not; only Run uses it
	shown   atomic.Value // failing, for others
}

// NewKeeper returns a Keeper; Run makes it work.
func NewKeeper(config KeeperConfig) *Keeper { return &Keeper{KeeperConfig: config} }

// keptBackup is one backup in the directory.
type keptBackup struct {
	name              string
	generation, index uint64
	created           time.Time // of the state
	checked           time.Time // when it said what this NameNode knew; zero when that is not known
}

// current returns until when no other backup is due.
func (k *keptBackup) current() time.Time {
	if k.checked.After(k.created) {
		return k.checked
	}
	return k.created
}

// Newest returns of when the state in the newest good backup is, or false when
// there is none.
func (k *Keeper) Newest() (created time.Time, ok bool) {
	newest := k.newest.Load()
	if newest == nil {
		return time.Time{}, false
	}
	return newest.created, true
}

// Run writes a backup now and then until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	for pause := time.Duration(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if k.ClusterID() == "" {
			pause = clusterPoll
			continue
		}
		// The disk may be one of another machine, and hang. Nobody waits for it
		// for long then: this goroutine, which has nothing that others want, is
		// left behind when the NameNode stops.
		done := make(chan error, 1)
		go func() { done <- k.write(ctx) }()
		if !k.await(ctx, done) {
			return
		}
		pause = k.next()
	}
}

// await waits for a backup, and tells whether to go on with the next.
func (k *Keeper) await(ctx context.Context, done <-chan error) bool {
	patience := time.NewTimer(writeTimeout)
	defer patience.Stop()
	for {
		select {
		case err := <-done:
			k.note(ctx, err)
			return ctx.Err() == nil
		case <-patience.C:
			k.note(ctx, dfs.Errorf(dfs.Timeout, "it is not written after %s: the disk may hang", writeTimeout))
		case <-ctx.Done():
			select {
			case <-done:
			case <-time.After(stopTimeout):
			}
			return false
		}
	}
}

// note logs a failure when it is another one than before.
func (k *Keeper) note(ctx context.Context, err error) {
	switch {
	case err == nil && k.failing != "":
		k.Logger.Info("backups succeed again", "dir", k.Dir)
		k.failing = ""
	case err != nil && ctx.Err() == nil:
		k.Failed()
		if err.Error() != k.failing {
			k.Logger.Error("a backup failed; it is tried again", "dir", k.Dir, "error", err)
		}
		k.failing = err.Error()
	}
	k.shown.Store(k.failing)
}

// Failure says why the last backup failed, "" when it did not.
func (k *Keeper) Failure() string {
	failure, _ := k.shown.Load().(string)
	return failure
}

// next returns when the next one is due.
func (k *Keeper) next() time.Duration {
	newest := k.newest.Load()
	if k.failing != "" || newest == nil {
		return min(k.Interval, retryAfter)
	}
	return min(max(k.Interval-k.Now().Sub(newest.current()), 0), k.Interval)
}

// write writes a backup, unless the newest is young or says the same, and
// removes the oldest.
func (k *Keeper) write(ctx context.Context) error {
	dir := k.Dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	own := ownPrefix(k.ClusterID(), k.ID)
	kept, err := keptIn(dir, own)
	if err != nil {
		return err
	}
	if k.newest.Load() == nil {
		k.newest.Store(newestGood(dir, kept))
	}
	state, header, err := k.Freeze()
	if err != nil {
		return err
	}
	if newest := k.newest.Load(); newest != nil {
		if newest.generation == state.Generation() && newest.index == state.AppliedIndex() {
			same := *newest
			same.created, same.checked = header.Created, k.Now()
			k.newest.Store(&same) // it says what is so now
			return nil
		}
		if k.Now().Sub(newest.current()) < k.Interval {
			return nil
		}
	}
	written := keptBackup{
		name: Name(header.ClusterID, k.ID, state.AppliedIndex()), generation: state.Generation(),
		index: state.AppliedIndex(), created: header.Created, checked: k.Now(),
	}
	if err := writeBackup(ctx, filepath.Join(dir, written.name), state, header); err != nil {
		return err
	}
	k.newest.Store(&written)
	kept = slices.DeleteFunc(kept, func(k keptBackup) bool { return k.name == written.name })
	return prune(dir, append(kept, written), k.Keep, written.name)
}

// writeBackup writes a backup, reads it again, and only then gives it its name.
func writeBackup(ctx context.Context, path string, s *fsm.State, header Header) error {
	temporary := path + ".tmp"
	err := durable.Write(temporary, func(w io.Writer) error {
		_, err := Write(endingWriter{ctx, w}, s, header)
		return err
	})
	if err == nil {
		err = verifyBackup(temporary)
	}
	if err == nil {
		err = os.Rename(temporary, path)
	}
	if err != nil {
		return errors.Join(err, durable.Remove(temporary))
	}
	return durable.SyncDir(filepath.Dir(path))
}

func verifyBackup(path string) error {
	f, err := owner.OpenFile(path, MaxSize)
	if err != nil {
		return err
	}
	defer f.Close() // only read from
	_, err = Verify(bufio.NewReaderSize(f, 1<<20))
	return err
}

// endingWriter fails once ctx has ended.
type endingWriter struct {
	ctx context.Context
	w   io.Writer
}

func (e endingWriter) Write(p []byte) (int, error) {
	if err := e.ctx.Err(); err != nil {
		return 0, err
	}
	return e.w.Write(p)
}

// keptIn returns the backups in dir whose names begin with own, the oldest
// first, and removes what is left of one that was not finished. One whose header
// cannot be read counts as the oldest.
func keptIn(dir, own string) ([]keptBackup, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var kept []keptBackup
	for _, entry := range entries {
		name, unfinished := strings.CutSuffix(entry.Name(), ".tmp")
		index, ok := indexIn(name, own)
		switch {
		case !ok || !entry.Type().IsRegular():
		case unfinished:
			if err := durable.Remove(filepath.Join(dir, entry.Name())); err != nil {
				return nil, err
			}
		default:
			k := keptBackup{name: name, index: index}
			k.generation, k.created = headerOf(filepath.Join(dir, name))
			kept = append(kept, k)
		}
	}
	sortBackups(kept)
	return kept, nil
}

// indexIn returns the log index in the name of a backup that begins with own.
func indexIn(name, own string) (index uint64, ok bool) {
	text, ours := strings.CutPrefix(name, own)
	text, complete := strings.CutSuffix(text, nameSuffix)
	index, err := strconv.ParseUint(text, 10, 64)
	return index, ours && complete && err == nil && strconv.FormatUint(index, 10) == text
}

func headerOf(path string) (generation uint64, created time.Time) {
	f, err := owner.OpenFile(path, MaxSize)
	if err != nil {
		return 0, time.Time{}
	}
	defer f.Close() // only read from
	header, err := ReadHeader(f)
	if err != nil {
		return 0, time.Time{}
	}
	return header.Generation, header.Created
}

func sortBackups(kept []keptBackup) {
	slices.SortFunc(kept, func(a, b keptBackup) int {
		unreadable := cmp.Compare(min(a.created.Unix(), 0), min(b.created.Unix(), 0))
		return cmp.Or(unreadable, cmp.Compare(a.generation, b.generation), cmp.Compare(a.index, b.index))
	})
}

// newestGood returns the last of the backups that can be verified, nil for none.
func newestGood(dir string, kept []keptBackup) *keptBackup {
	for _, k := range slices.Backward(kept) {
		if verifyBackup(filepath.Join(dir, k.name)) == nil {
			return &k
		}
	}
	return nil
}

// prune removes the oldest backups beyond keep, and never the one called spare.
func prune(dir string, kept []keptBackup, keep int, spare string) error {
	sortBackups(kept)
	var faults []error
	for _, k := range kept[:max(len(kept)-keep, 0)] {
		if k.name != spare {
			faults = append(faults, durable.Remove(filepath.Join(dir, k.name)))
		}
	}
	return errors.Join(faults...)
}
