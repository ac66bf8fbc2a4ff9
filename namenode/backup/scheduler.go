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
	pollInterval = time.Second      // between looks for something to back up, and for a new master key
	staleRetry   = 10 * time.Second // between rounds while even the newest backup is overdue
)

// SchedulerConfig says which backups a Scheduler keeps, and of what.
type SchedulerConfig struct {
	ID       dfs.NodeID // of the NameNode whose backups they are
	Shelf    Shelf
	Dir      string        // what the log calls the shelf
	Interval time.Duration // between two backups, until SetSchedule is called
	Keep     int           // how many backups are kept, until SetSchedule is called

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
	newest atomic.Pointer[keptBackup] // the newest backup that is known to be good; nil for none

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

// SetSchedule changes how often backups are written (0 for never), and how many are kept. Surplus backups are removed
// only after the next one is written.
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

// Run works in rounds until ctx ends. A round writes a backup if one is due, and continues a rotation of the key.
func (k *Scheduler) Run(ctx context.Context) {
	if k.Key != nil {
		var watching sync.WaitGroup
		defer watching.Wait()
		watching.Go(func() { k.watchKey(ctx) })
	}
	listed := false // with backups off, the shelf is still listed once, for Newest
	var pause time.Duration
	for k.sleep(ctx, pause) {
		interval, _ := k.Schedule()
		nothingToDo := interval == 0 && listed
		if nothingToDo || k.ClusterID() == "" {
			pause = pollInterval
			continue
		}
		listed = true
		// The disk may be remote, and hang. So the work runs in its own goroutine, which holds nothing that others
		// need, and is left behind when the NameNode stops.
		done := make(chan error, 1)
		go func() { done <- k.round(ctx, interval) }()
		if !k.await(ctx, done) {
			return
		}
		pause = k.nextPause()
	}
}

// round does the work of one round of Run. With backups off it only lists the shelf, and never fails.
func (k *Scheduler) round(ctx context.Context, interval time.Duration) error {
	if interval > 0 {
		err := k.write(ctx)
		return errors.Join(err, k.rotateOne(ctx))
	}
	if _, err := k.refresh(ctx); err != nil {
		k.Logger.Warn("the earlier backups cannot be listed", "dir", k.Dir, "error", err)
	}
	return nil
}

// sleep waits until a pause is over, or wake is called. It returns false once ctx has ended. The monotonic clock stands
// still while a machine is suspended, so sleep also looks at the wall clock, every staleRetry.
func (k *Scheduler) sleep(ctx context.Context, pause time.Duration) bool {
	end := time.Now().Add(pause)
	wallEnd := k.Now().Round(0).Add(pause) // Round(0) strips the monotonic reading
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

// await waits for the end of a round, and records its result. A round that hangs is recorded as a failure, but is
// still waited for. It returns false once ctx has ended.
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

// record stores the result of a round for Failure, and counts a failure. It logs the result only if that has changed.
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

// nextPause returns the pause until the next round.
func (k *Scheduler) nextPause() time.Duration {
	interval, _ := k.Schedule()
	newest := k.newest.Load()
	if k.failing != "" || newest == nil {
		return min(interval, retryAfter)
	}
	if wait := k.untilDue(newest); wait > 0 {
		shortest := min(interval, pollInterval)
		return max(wait, shortest)
	}
	// Even the newest backup is overdue. A backup has the age of its state, which stays old while the NameNode is cut
	// off from the leader.
	return min(interval, staleRetry)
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

// refresh returns this NameNode's backups. If k.newest is not among them, it sets k.newest to the newest good one.
func (k *Scheduler) refresh(ctx context.Context) ([]keptBackup, error) {
	kept, err := k.listOwn(ctx)
	if err != nil {
		return nil, err
	}
	known := k.newest.Load()
	if known != nil && slices.ContainsFunc(kept, func(b keptBackup) bool { return b.name == known.name }) {
		return kept, nil
	}
	newest, err := newestGood(ctx, k.Shelf, kept)
	if err != nil {
		return nil, err
	}
	k.newest.Store(newest)
	return kept, nil
}

// write writes a backup and removes the oldest ones. It does neither if no backup is due, or if the state has not
// changed since the newest one.
func (k *Scheduler) write(ctx context.Context) error {
	kept, err := k.refresh(ctx)
	if err != nil {
		return err
	}
	newest := k.newest.Load()
	urgent := k.urgent.Swap(false)
	due := urgent || newest == nil || k.untilDue(newest) == 0
	if !due {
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
		writeBackup := writerFor(state)
		_, err := writeBackup(dfs.ContextWriter(ctx, w), state, header)
		return err
	}
	if err := k.Shelf.Put(ctx, written.name, write, verify); err != nil {
		return err
	}
	k.newest.Store(&written)
	kept = slices.DeleteFunc(kept, func(b keptBackup) bool { return b.name == written.name }) // it was replaced
	return k.prune(ctx, append(kept, written), written.name)
}

// writerFor returns Write or WriteCompressed, as the setting backup-compress says. It reads the setting from the state
// itself: the raise to dfs.FloorLevel may change it, and the NameNode's copy of the settings follows only later.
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

// listOwn returns the backups of this NameNode, the oldest first. It also removes the remains of unfinished ones.
func (k *Scheduler) listOwn(ctx context.Context) ([]keptBackup, error) {
	prefix := ownPrefix(k.ClusterID(), k.ID)
	names, err := k.Shelf.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	var kept []keptBackup
	for _, name := range names {
		finalName, isUnfinished := strings.CutSuffix(name, unfinished)
		index, isOwn := indexIn(finalName, prefix)
		if !isOwn {
			continue
		}
		if isUnfinished {
			if err := k.Shelf.Remove(ctx, name); err != nil {
				return nil, err
			}
			continue
		}
		header, err := headerOf(ctx, k.Shelf, name) // a damaged backup is listed, with a zero header
		if errors.Is(err, ErrUnreachable) {         // it may be archived for good, which must not stop new backups
			k.Logger.Warn("a backup cannot be read; it is neither counted nor removed", "error", err)
			continue
		}
		kept = append(kept, keptBackup{name: name, generation: header.Generation, index: index, created: header.Created})
	}
	sortBackups(kept)
	return kept, ctx.Err() // an interrupted list lacks some
}

// indexIn returns the log index in a name of the form PREFIX INDEX[.gGENERATION].dfsbackup[.age], and false for any
// other name.
func indexIn(name, prefix string) (index uint64, ok bool) {
	text, hasPrefix := strings.CutPrefix(name, prefix)
	if generation, _, encrypted := parseEncryptedName(name); encrypted {
		text = strings.Replace(text, fmt.Sprintf(".g%d.", generation), ".", 1)
	}
	text = strings.TrimSuffix(text, EncryptedSuffix)
	text, hasSuffix := strings.CutSuffix(text, nameSuffix)
	index, err := strconv.ParseUint(text, 10, 64)
	canonical := err == nil && strconv.FormatUint(index, 10) == text // no leading zeros
	return index, hasPrefix && hasSuffix && canonical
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

// prune removes the oldest backups beyond the number to keep. It leaves those that Spare has exempted, and the one
// that was just written.
func (k *Scheduler) prune(ctx context.Context, kept []keptBackup, justWritten string) error {
	sortBackups(kept)
	_, keep := k.Schedule()
	if upTo := k.spared.Load(); upTo != 0 {
		kept = slices.DeleteFunc(kept, func(b keptBackup) bool { return b.created.UnixMilli() <= upTo })
	}
	var faults []error
	for _, old := range kept[:max(len(kept)-keep, 0)] {
		if old.name != justWritten {
			faults = append(faults, k.Shelf.Remove(ctx, old.name))
		}
	}
	return errors.Join(faults...)
}
