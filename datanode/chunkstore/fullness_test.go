package chunkstore

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore/chunkfile"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// scarce is a disk that refuses some operations with an error.
type scarce struct {
	ops    map[disk.Op]error
	except string // a directory in which nothing is refused
	trash  bool   // whatever lies in the trash is given up when it is asked for
	gone   int    // removed from the trash
}

func (c *scarce) hook(op disk.Op, path string) error {
	inTrash := filepath.Base(filepath.Dir(path)) == "trash"
	if op == disk.OpRemove && inTrash {
		c.gone++
	}
	if err := c.ops[op]; err != nil && filepath.Base(filepath.Dir(path)) != c.except && (!c.trash || c.gone == 0) {
		return &os.PathError{Op: string(op), Path: path, Err: err}
	}
	return nil
}

func checkObstacle(t *testing.T, s *Store, want disk.Reason) {
	t.Helper()
	why, err := s.Obstacle()
	if why != want || (err == nil) != (want == "") || !errors.Is(err, s.Writable()) && dfs.CodeOf(err) != dfs.CodeOf(s.Writable()) {
		t.Errorf("%q, %v; want %q", why, err, want)
	}
	if space, err := s.Space(); err == nil && want != "" && want != disk.Full && space.Free > 0 {
		t.Errorf("%q, and %d bytes are free", want, space.Free)
	}
}

func hurried(s *Store) bool {
	select {
	case <-s.Urgent():
		return true
	default:
		return false
	}
}

// Whatever the disk refuses teaches, and is said at once. A probe finds out when it
// is over, and so does a chunk that is taken all the same.
func TestRefusalsTeach(t *testing.T) {
	refuse := func(err error, ops ...disk.Op) map[disk.Op]error {
		refused := make(map[disk.Op]error)
		for _, op := range ops {
			refused[op] = err
		}
		return refused
	}
	for name, c := range map[string]struct {
		ops  map[disk.Op]error
		want disk.Reason
	}{
		"create":         {refuse(syscall.ENOSPC, disk.OpCreate), disk.Inodes},
		"create, quota":  {refuse(syscall.EDQUOT, disk.OpCreate), disk.Quota},
		"allocate":       {refuse(syscall.ENOSPC, disk.OpAllocate), ""}, // a smaller one may fit
		"write":          {refuse(syscall.ENOSPC, disk.OpWrite), disk.Full},
		"quota":          {refuse(syscall.EDQUOT, disk.OpWrite), disk.Quota},
		"fsync":          {refuse(syscall.ENOSPC, disk.OpSyncFile), disk.Full},
		"fsync, quota":   {refuse(syscall.EDQUOT, disk.OpSyncFile), disk.Quota},
		"rename":         {refuse(syscall.ENOSPC, disk.OpRename), disk.Inodes},
		"fsync of a dir": {refuse(syscall.EDQUOT, disk.OpSyncDir), disk.Quota},
		"read-only":      {refuse(syscall.EROFS, disk.OpCreate, disk.OpWrite, disk.OpRename, disk.OpRemove), disk.ReadOnly},
	} {
		for _, byProbe := range []bool{false, true} {
			t.Run(name+map[bool]string{true: ", over by a probe", false: ", over by a chunk"}[byProbe], func(t *testing.T) {
				poor := &scarce{}
				s := openTrash(t, poor.hook, t.TempDir())
				mustPutBytes(t, s, 1, 100_000)
				checkObstacle(t, s, "")
				hurried(s)
				poor.ops = c.ops
				if _, err := s.Put(2, make([]byte, 100_000), dfs.ChecksumOf(make([]byte, 100_000))); err == nil {
					t.Fatal("it was taken")
				}
				checkObstacle(t, s, c.want)
				if c.want != "" && !hurried(s) {
					t.Error("nobody is told")
				}
				if err := s.Verify(1); err != nil {
					t.Error(err)
				}
				if name != "rename" && name != "fsync of a dir" { // which a probe does not do
					s.Probe()
					checkObstacle(t, s, c.want)
				}
				poor.ops = nil
				if byProbe {
					s.Probe()
				} else {
					mustPutBytes(t, s, 2, 100_000)
				}
				checkObstacle(t, s, "")
				mustPutBytes(t, s, 3, 100_000)
			})
		}
	}
}

// A file system may have bytes and no inodes. Those in the trash can be had.
func TestInodesAreCounted(t *testing.T) {
	s := openTrash(t, nil, t.TempDir())
	v := s.volumes()[0]
	inodes := int64(disk.ReservedFiles + 2)
	v.Ask = func(string) (disk.Figures, error) {
		var used int64
		for _, dir := range []string{v.TrashDir(), v.files.TempDir(), v.files.ShardOf(1), v.files.ShardOf(2), v.files.ShardOf(3)} {
			entries, err := os.ReadDir(dir)
			if err != nil {
				return disk.Figures{}, err
			}
			used += int64(len(entries))
		}
		return disk.Figures{Capacity: 1 << 40, Available: 1 << 40, CountsFiles: true, Files: inodes - used}, nil
	}
	mustPutBytes(t, s, 1, 100)
	mustPutBytes(t, s, 2, 100)
	checkObstacle(t, s, disk.Inodes)
	if _, err := s.Create(3, 100); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("no inodes: %v", err)
	}
	if err := s.Remove(1); err != nil {
		t.Fatal(err)
	}
	checkObstacle(t, s, "") // it lies in the trash
	mustPutBytes(t, s, 3, 100)
	checkTrash(t, s)
	checkObstacle(t, s, disk.Inodes)
	inodes = 1 << 20
	s.Probe()
	checkObstacle(t, s, "")
}

// What the figures of a file system do not say, as a quota, costs the trash too,
// before a chunk is refused.
func TestTrashIsGivenUpForWhatIsRefused(t *testing.T) {
	for _, op := range []disk.Op{disk.OpCreate, disk.OpAllocate} {
		poor := &scarce{trash: true}
		s := openTrash(t, poor.hook, t.TempDir())
		mustPutBytes(t, s, 1, 1000)
		if err := s.Remove(1); err != nil {
			t.Fatal(err)
		}
		checkTrash(t, s, 1000)
		poor.ops = map[disk.Op]error{op: syscall.EDQUOT}
		mustPutBytes(t, s, 2, 1000)
		checkTrash(t, s)
		checkObstacle(t, s, "")
	}
}

// A chunk is refused for its own size, and not for that of another.
func TestRoomIsJudgedBySize(t *testing.T) {
	s := openTrash(t, nil, t.TempDir())
	v := s.volumes()[0]
	free := chunkfile.SizeOf(100_000)
	v.Ask = func(string) (disk.Figures, error) {
		return disk.Figures{Capacity: 1 << 40, Available: free + testReserve}, nil
	}
	s.Probe()
	checkObstacle(t, s, "")
	if _, err := s.Create(1, dfs.DefaultChunkSize); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("a large one: %v", err)
	}
	mustPutBytes(t, s, 2, 1000)
	s.Probe()
	if space, err := s.Space(); err != nil || space.Free != free {
		t.Errorf("%+v, %v", space, err)
	}
	free = chunkfile.SizeOf(dfs.BlockSize) - 1
	s.Probe()
	checkObstacle(t, s, disk.Full)

	// The same, when it is the disk that says so.
	large := &scarce{}
	s = openTrash(t, func(op disk.Op, path string) error {
		if op == disk.OpAllocate && large.ops != nil && filepath.Base(filepath.Dir(path)) == "tmp" && filepath.Base(path)[0] == '0' {
			return syscall.EDQUOT
		}
		return nil
	}, t.TempDir())
	large.ops = map[disk.Op]error{}
	if _, err := s.Create(1, 1<<20); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("%v", err)
	}
	large.ops = nil
	if space, err := s.Space(); err != nil || space.Free != chunkfile.SizeOf(1<<20)-1 {
		t.Errorf("%+v, %v", space, err)
	}
	checkObstacle(t, s, "")
	mustPutBytes(t, s, 2, 1000) // which does not show that the large one fits
	if space, err := s.Space(); err != nil || space.Free != chunkfile.SizeOf(1<<20)-1 {
		t.Errorf("%+v, %v", space, err)
	}
	s.Probe()
	if space, err := s.Space(); err != nil || space.Free < 1<<20 {
		t.Errorf("%+v, %v", space, err)
	}
}

// Of several directories one that is full, or read-only, is passed over.
func TestOneDirectoryIsScarce(t *testing.T) {
	for _, refused := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS} {
		dirs := twoDirs(t)
		on := false
		s := openTrash(t, func(op disk.Op, path string) error {
			if on && op == disk.OpCreate && len(path) > len(dirs[0]) && path[:len(dirs[0])] == dirs[0] {
				return refused
			}
			return nil
		}, dirs...)
		on = true
		s.Probe()
		checkObstacle(t, s, "")
		if s.Volumes()[0].Obstacle == "" || s.Volumes()[1].Obstacle != "" {
			t.Errorf("%+v", s.Volumes())
		}
		putChunks(t, s, 20, 1000)
		if got := s.Volumes()[1].Chunks; got != 20 {
			t.Errorf("%d chunks", got)
		}
		on = false
		s.Probe()
		if s.Volumes()[0].Obstacle != "" {
			t.Errorf("%+v", s.Volumes())
		}
	}
}

// The trash of a disk that is read-only for a while is not forgotten.
func TestTrashOfAReadOnlyDisk(t *testing.T) {
	poor := &scarce{}
	s := openTrash(t, poor.hook, t.TempDir())
	for id := range dfs.ChunkID(3) {
		mustPutBytes(t, s, id+1, 1000)
		if err := s.Remove(id + 1); err != nil {
			t.Fatal(err)
		}
	}
	due := time.Now().Add(testKeep)
	poor.ops = map[disk.Op]error{disk.OpRemove: syscall.EROFS}
	s.EmptyTrash(due)
	checkTrash(t, s, 1000, 1000, 1000)
	checkObstacle(t, s, disk.ReadOnly)
	poor.ops = nil
	s.Probe()
	s.EmptyTrash(due)
	checkTrash(t, s)
}

// A disk that does not answer for minutes is taken for lost: its chunks are to be
// copied from elsewhere. The others go on.
func TestSilentForMinutes(t *testing.T) {
	h, s := openHanging(t, disk.OpCreate)
	defer close(h.goOn)
	putChunks(t, s, 20, 1000)
	held := s.Volumes()[0].Chunks
	s.Acknowledge(s.Report(100))
	v := s.volumes()[1]
	task := v.NewReading("a test")
	_ = task.GiveUp() // it does not answer
	defer task.End(nil)
	for probes := 1; probes < disk.MaxUnresponsive; probes++ {
		s.Probe()
	}
	if v := s.Volumes()[1]; v.Gone || v.Obstacle != disk.Unresponsive {
		t.Fatalf("%+v", v)
	}
	if err := s.Responds(); err != nil {
		t.Error(err) // the other disk does
	}
	s.Probe()
	if !s.Volumes()[1].Gone {
		t.Error("it still counts")
	}
	if r := s.Report(100); int64(len(r.Removed)) != 20-held || r.Count != held {
		t.Errorf("reported %+v", r)
	}
	mustPutBytes(t, s, 99, 1000)
}

// Who answers in time counts as if nothing had been.
func TestSilenceIsForgotten(t *testing.T) {
	_, s := openHanging(t, disk.OpCreate)
	for range 3 {
		task := s.volumes()[1].NewTask("a test")
		_ = task.GiveUp()
		for probes := 1; probes < disk.MaxUnresponsive; probes++ {
			s.Probe()
		}
		task.End(nil)
		s.Probe()
	}
	if s.Volumes()[1].Gone {
		t.Error("it is out of service")
	}
}

func TestAnswers(t *testing.T) {
	s := openTrash(t, nil, t.TempDir())
	reading, writing := s.volumes()[0].NewReading("a test"), s.volumes()[0].NewTask("a test")
	_ = writing.GiveUp()
	if err := s.Responds(); err != nil {
		t.Error(err) // it is read from
	}
	_ = reading.GiveUp()
	if dfs.CodeOf(s.Responds()) != dfs.Unavailable {
		t.Error("no disk answers")
	}
	reading.End(nil)
	writing.End(nil)
	if err := s.Responds(); err != nil {
		t.Error(err)
	}
}

// On a disk with so little room that the identity cannot be written the trash goes,
// so that the node begins and can be read from.
func TestStartOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	s := openTrash(t, nil, dir)
	mustPutBytes(t, s, 1, 1000)
	mustPutBytes(t, s, 2, 1000)
	if err := s.Remove(1); err != nil {
		t.Fatal(err)
	}
	shutdown(t, s)
	poor := &scarce{trash: true, ops: map[disk.Op]error{disk.OpCreate: syscall.ENOSPC}}
	s = openTrash(t, poor.hook, dir)
	checkTrash(t, s)
	if err := s.Verify(2); err != nil {
		t.Error(err)
	}
}

// A probe that asks for less than was refused finds out nothing.
func TestProbeAsksForWhatWasRefused(t *testing.T) {
	const quota = 1 << 20
	short := true
	s := openTrash(t, func(op disk.Op, path string) error {
		if op == disk.OpAllocate && short {
			return syscall.EDQUOT // whatever is asked for, as long as it is asked for
		}
		return nil
	}, t.TempDir())
	if _, err := s.Create(1, quota); dfs.CodeOf(err) != dfs.NoSpace {
		t.Fatal(err)
	}
	s.Probe()
	if space, err := s.Space(); err != nil || space.Free >= chunkfile.SizeOf(quota) {
		t.Errorf("it is said to fit: %+v, %v", space, err)
	}
	short = false
	s.Probe()
	if space, err := s.Space(); err != nil || space.Free < chunkfile.SizeOf(quota) {
		t.Errorf("%+v, %v", space, err)
	}
}

// What was remembered of a disk may be out of date: the next one is tried.
func TestAFullDiskIsPassedOver(t *testing.T) {
	s := openTrash(t, nil, twoDirs(t)...)
	full := s.volumes()[0]
	freeSpace := int64(0)
	full.Ask = func(string) (disk.Figures, error) { return disk.Figures{Capacity: 1, Available: freeSpace}, nil }
	for id := range dfs.ChunkID(20) {
		freeSpace = 1 << 60 // and so it comes first
		if err := full.Measure(); err != nil {
			t.Fatal(err)
		}
		freeSpace = 0
		mustPutBytes(t, s, id+1, 10)
	}
	if got := s.Volumes()[1].Chunks; got != 20 {
		t.Errorf("%d chunks", got)
	}
}

func TestHalfOfTheReserveIsLent(t *testing.T) {
	const reserve = 1 << 20
	s := openLoaded(t, Config{Dirs: []string{t.TempDir()}, NodeID: "dn1", Reserve: reserve})
	left := chunkfile.SizeOf(100_000)
	s.volumes()[0].Ask = func(string) (disk.Figures, error) {
		return disk.Figures{Capacity: 1 << 40, Available: reserve/2 + left}, nil
	}
	s.Probe()
	if got := s.Lendable(); got != left {
		t.Errorf("%d bytes can be lent; want %d", got, left)
	}
	if _, err := s.Create(1, 100_000); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("an upload gets into the reserve: %v", err)
	}
	if _, err := s.CreateInReserve(1, 100_001); dfs.CodeOf(err) != dfs.NoSpace {
		t.Errorf("more than half is lent: %v", err)
	}
	writer, err := s.CreateInReserve(1, 100_000)
	if err != nil {
		t.Fatal(err)
	}
	writer.Abort()
}
