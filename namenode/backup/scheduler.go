package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/agekey"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	retryAfter   = 5 * time.Minute  // after a failure, if the interval is not shorter
	writeTimeout = 10 * time.Minute // without progress, before the disk is taken to hang
	stopTimeout  = 2 * time.Second  // how long the stop of a NameNode waits for a backup in progress
	clusterPoll  = time.Second      // until there is anything to back up
	staleRetry   = 10 * time.Second // while the NameNode is cut off, so that even a new backup is old
)

// SchedulerConfig says which backups a Scheduler keeps, and of what.
type SchedulerConfig struct {
	ID       dfs.NodeID // of the NameNode whose backups they are
	Shelf    Shelf
	Dir      string        // what the log calls the shelf
	Interval time.Duration // between two of them, until SetSchedule
	Keep     int           // how many, likewise

	Key func() *agekey.Key // returns the master key that encrypts them; nil for plain backups

	ClusterID func() dfs.ClusterID               // "" until there is anything to back up
	Freeze    func() (*fsm.State, Header, error) // the state as it is now, and the header for it
	Now       func() time.Time
	Failed    func() // is called when a backup fails
	Logger    hclog.Logger
}

// Scheduler keeps backups of one NameNode on a shelf.
type Scheduler struct {
	SchedulerConfig
	newest atomic.Pointer[keptBackup] // that is good; nil for none

	progress *progress // tells how long Shelf has been idle, to detect a hang

	schedule    atomic.Pointer[schedule] // nil for that of SchedulerConfig
	spared      atomic.Int64             // in Unix milliseconds: backups up to this time are not removed; 0 for none
	rescheduled chan struct{}            // holds a token when the next round should begin at once
	urgent      atomic.Bool              // the next round writes a backup, however young the newest is
	rotatedTo   atomic.Value             // the fingerprint of the master key that opens all kept backups

	failing string       // why the last backup failed, "" if it did not; only Run uses it
	shown   atomic.Value // a copy of failing for other goroutines
}

// NewScheduler returns a Scheduler; Run makes it work.
func NewScheduler(config SchedulerConfig) *Scheduler {
	watched := &progress{Shelf: config.Shelf}
	config.Shelf = watched
	if config.Key != nil {
		config.Shelf = WithKey(config.Shelf, config.Key)
	}
	return &Scheduler{SchedulerConfig: config, progress: watched, rescheduled: make(chan struct{}, 1)}
}

type schedule struct {
	interval time.Duration
	keep     int
}

// SetSchedule changes how often backups are written, 0 for never, and how many the next one leaves.
func (k *Scheduler) SetSchedule(interval time.Duration, keep int) {
	before := k.schedule.Swap(&schedule{interval, keep})
	if before == nil || before.interval == interval {
		return
	}
	k.wake()
}

// Spare exempts the backups that were made up to a time from removal, and from the count of those to keep. The zero
// time exempts none.
func (k *Scheduler) Spare(upTo time.Time) { k.spared.Store(dfs.MillisOf(upTo)) }

// WriteSoon has a backup written before it is due, unless backups are off.
func (k *Scheduler) WriteSoon() {
	k.urgent.Store(true)
	k.wake()
}

func (k *Scheduler) wake() {
	select {
	case k.rescheduled <- struct{}{}:
	default: // Run has yet to see the last change
	}
}

// Schedule returns the interval and the number of backups that are kept.
func (k *Scheduler) Schedule() (interval time.Duration, keep int) {
	if s := k.schedule.Load(); s != nil {
		return s.interval, s.keep
	}
	return k.Interval, k.Keep
}

// keptBackup is one backup on the shelf.
type keptBackup struct {
	name              string
	generation, index uint64
	created           time.Time // of the state
}

// Newest returns the time of the state in the newest good backup, or false when there is none.
func (k *Scheduler) Newest() (created time.Time, ok bool) {
	newest := k.newest.Load()
	if newest == nil {
		return time.Time{}, false
	}
	return newest.created, true
}

// NewestIndex returns the log index of the newest good backup if it is of the given generation, else 0.
func (k *Scheduler) NewestIndex(generation uint64) uint64 {
	if newest := k.newest.Load(); newest != nil && newest.generation == generation {
		return newest.index
	}
	return 0
}

// Run writes a backup now and then until ctx ends.
func (k *Scheduler) Run(ctx context.Context) {
	if k.Key != nil {
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() { k.watchKey(ctx) })
	}
	looked := false // with backups off, the shelf is still listed once
	for pause := time.Duration(0); k.sleep(ctx, pause); {
		interval, _ := k.Schedule()
		if interval == 0 && looked || k.ClusterID() == "" {
			pause = clusterPoll
			continue
		}
		looked = true
		// The disk may be remote, and hang. So the work runs in its own goroutine, which holds nothing that others
		// need, and is left behind when the NameNode stops.
		done := make(chan error, 1)
		go func() {
			if interval > 0 {
				done <- errors.Join(k.write(ctx), k.rotateOne(ctx))
				return
			}
			if _, err := k.look(ctx); err != nil { // no backup has failed
				k.Logger.Warn("the earlier backups cannot be listed", "dir", k.Dir, "error", err)
			}
			done <- nil
		}()
		if !k.await(ctx, done) {
			return
		}
		pause = k.next()
	}
}

// sleep waits until a pause is over by either clock, or the schedule changes. It returns false
// once ctx has ended. The monotonic clock stands still while a machine is suspended.
func (k *Scheduler) sleep(ctx context.Context, pause time.Duration) bool {
	end := time.Now().Add(pause)
	wallEnd := k.Now().Round(0).Add(pause)
	for {
		select {
		case <-ctx.Done():
			return false
		case <-k.rescheduled:
			return true
		case <-time.After(min(time.Until(end), staleRetry)):
		}
		if !time.Now().Before(end) || k.Now().After(wallEnd) {
			return true
		}
	}
}

// await waits for a backup, and tells whether to go on with the next.
func (k *Scheduler) await(ctx context.Context, done <-chan error) bool {
	timeout := time.NewTimer(writeTimeout)
	defer timeout.Stop()
	for {
		select {
		case err := <-done:
			k.record(ctx, err)
			return ctx.Err() == nil
		case <-timeout.C:
			if left := writeTimeout - k.progress.idle(); left > 0 {
				timeout.Reset(left)
				continue
			}
			k.record(ctx, dfs.Errorf(dfs.Timeout, "it has made no progress for %s: the disk or the network may hang", writeTimeout))
		case <-ctx.Done():
			select {
			case <-done:
			case <-time.After(stopTimeout):
			}
			return false
		}
	}
}

// record logs a failure when it is another one than before.
func (k *Scheduler) record(ctx context.Context, err error) {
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
func (k *Scheduler) Failure() string {
	failure, _ := k.shown.Load().(string)
	return failure
}

// next returns the pause until the next round.
func (k *Scheduler) next() time.Duration {
	interval, _ := k.Schedule()
	newest := k.newest.Load()
	if k.failing != "" || newest == nil {
		return min(interval, retryAfter)
	}
	if wait := k.untilDue(newest); wait > 0 {
		return max(wait, min(interval, clusterPoll))
	}
	return min(interval, staleRetry) // even the newest backup is already due
}

// untilDue returns the time until the backup after newest is due. If newest is dated in the future, a clock was or is
// wrong, so its age is unknown and the next backup is due at once.
func (k *Scheduler) untilDue(newest *keptBackup) time.Duration {
	age := k.Now().Sub(newest.created)
	if age < 0 {
		return 0
	}
	interval, _ := k.Schedule()
	return max(interval-age, 0)
}

// look returns the backups on the shelf, and finds the newest good one.
func (k *Scheduler) look(ctx context.Context) ([]keptBackup, error) {
	kept, err := k.own(ctx)
	if err != nil {
		return nil, err
	}
	if known := k.newest.Load(); known == nil || !slices.ContainsFunc(kept, func(b keptBackup) bool { return b.name == known.name }) {
		newest, err := newestGood(ctx, k.Shelf, kept)
		if err != nil {
			return nil, err
		}
		k.newest.Store(newest)
	}
	return kept, nil
}

// write writes a backup and removes the oldest ones. It does neither if no backup is due, or if the state has not
// changed since the newest one.
func (k *Scheduler) write(ctx context.Context) error {
	kept, err := k.look(ctx)
	if err != nil {
		return err
	}
	newest := k.newest.Load()
	if !k.urgent.Swap(false) && newest != nil && k.untilDue(newest) > 0 {
		return nil
	}
	state, header, err := k.Freeze()
	if err != nil {
		return err
	}
	if newest != nil && newest.generation == state.Generation() && newest.index == state.AppliedIndex() {
		same := *newest
		same.created = header.Created
		k.newest.Store(&same) // the unchanged backup is still current
		return nil
	}
	written := keptBackup{
		name: Name(header.ClusterID, k.ID, state.AppliedIndex()), generation: state.Generation(),
		index: state.AppliedIndex(), created: header.Created,
	}
	if k.Key != nil {
		written.name = encryptedName(header.ClusterID, k.ID, written.generation, written.index)
	}
	write := func(w io.Writer) error {
		_, err := writerFor(state)(dfs.ContextWriter(ctx, w), state, header)
		return err
	}
	if err := k.Shelf.Put(ctx, written.name, write, verify); err != nil {
		return err
	}
	k.newest.Store(&written)
	kept = slices.DeleteFunc(kept, func(k keptBackup) bool { return k.name == written.name })
	return k.prune(ctx, append(kept, written), written.name)
}

// writerFor chooses the writer by the setting backup-compress. It reads the setting from the state, because the raise
// to dfs.FloorLevel may store it there, and the settings that a NameNode has applied lag behind.
func writerFor(state *fsm.State) func(io.Writer, *fsm.State, Header) (Header, error) {
	values, _ := state.Config()
	if state.Level() >= dfs.FloorLevel && clusterconfig.Table(values).Resolve(clusterconfig.BackupCompress).Value == "true" {
		return WriteCompressed
	}
	return Write
}

func verify(r io.Reader) error {
	_, err := Verify(r)
	return err
}

// own returns the backups of this NameNode, the oldest first, and removes what is left of
// one that was not finished.
func (k *Scheduler) own(ctx context.Context) ([]keptBackup, error) {
	prefix := ownPrefix(k.ClusterID(), k.ID)
	names, err := k.Shelf.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	var kept []keptBackup
	for _, name := range names {
		whole, left := strings.CutSuffix(name, unfinished)
		switch index, ok := indexIn(whole, prefix); {
		case !ok: // not the name of a backup of this NameNode
		case left: // the remains of an unfinished Put
			err = k.Shelf.Remove(ctx, name)
		default:
			header, fault := headerOf(ctx, k.Shelf, name)
			if errors.Is(fault, ErrUnreachable) { // it may be archived for good, which must not stop new ones
				k.Logger.Warn("a backup cannot be read; it is neither counted nor removed", "error", fault)
				continue
			}
			kept = append(kept, keptBackup{name: name, generation: header.Generation, index: index, created: header.Created})
		}
		if err != nil {
			return nil, err
		}
	}
	sortBackups(kept)
	return kept, ctx.Err() // an interrupted list lacks some
}

// indexIn returns the log index in the name of a backup that begins with own.
func indexIn(name, own string) (index uint64, ok bool) {
	text, ours := strings.CutPrefix(name, own)
	if generation, _, ok := parseEncryptedName(name); ok {
		text = strings.Replace(text, fmt.Sprintf(".g%d.", generation), ".", 1)
	}
	text, complete := strings.CutSuffix(strings.TrimSuffix(text, EncryptedSuffix), nameSuffix)
	index, err := strconv.ParseUint(text, 10, 64)
	return index, ours && complete && err == nil && strconv.FormatUint(index, 10) == text
}

// headerOf reads the header of a backup. After an error the Header is zero, so the backup sorts as the oldest.
// Callers must not treat ErrUnreachable that way: a fault of the network must not decide what is removed.
func headerOf(ctx context.Context, shelf Shelf, name string) (header Header, err error) {
	err = Look(ctx, shelf, name, func(r io.Reader) (err error) {
		header, err = ReadHeader(r)
		return err
	})
	return header, err
}

// sortBackups puts the oldest first: backups without a readable header, and then the others by generation and index.
func sortBackups(kept []keptBackup) {
	slices.SortFunc(kept, func(a, b keptBackup) int {
		// Without a header, created is the zero time, whose Unix time is negative. All real times become 0.
		unreadable := cmp.Compare(min(a.created.Unix(), 0), min(b.created.Unix(), 0))
		return cmp.Or(unreadable, cmp.Compare(a.generation, b.generation), cmp.Compare(a.index, b.index))
	})
}

// newestGood returns the last of the backups that can be verified, nil for none. It fails only
// with ErrUnreachable.
func newestGood(ctx context.Context, shelf Shelf, kept []keptBackup) (*keptBackup, error) {
	for _, k := range slices.Backward(kept) {
		switch err := Look(ctx, shelf, k.name, verify); {
		case err == nil:
			return &k, nil
		case errors.Is(err, ErrUnreachable):
			return nil, err
		}
	}
	return nil, nil
}

// prune removes the oldest backups beyond Keep. It leaves those that Spare has exempted, and the one whose name is
// spare, which was just written.
func (k *Scheduler) prune(ctx context.Context, kept []keptBackup, spare string) error {
	sortBackups(kept)
	_, keep := k.Schedule()
	if upTo := k.spared.Load(); upTo != 0 {
		kept = slices.DeleteFunc(kept, func(b keptBackup) bool { return b.created.UnixMilli() <= upTo })
	}
	var faults []error
	for _, old := range kept[:max(len(kept)-keep, 0)] {
		if old.name != spare {
			faults = append(faults, k.Shelf.Remove(ctx, old.name))
		}
	}
	return errors.Join(faults...)
}
