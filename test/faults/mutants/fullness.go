package mutants

// ofFullness are bugs of DataNodes that are full, hang, or are lied to: by their disks,
// by those who call, and by what lies in their directories.
func ofFullness() []Mutant {
	const chunkstore, datanode = "datanode/chunkstore", "datanode"
	return []Mutant{
		{
			Name:     "inodes-uncounted",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/space.go", Old: "CountsFiles: stat.Files > 0,", New: "CountsFiles: false,"}},
			Scenario: "TestFullInodes", Symptom: `takes chunks without inodes|waited in vain`, Rounds: 1,
		},
		{
			Name:     "inodes-count-for-nothing",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/fullness.go", Old: "return !d.figures.CountsFiles || d.figures.Files+d.trash.count() >= count", New: "return true"}},
			Scenario: "TestInodesAreCounted", Package: chunkstore, Symptom: `want "inodes"`,
		},
		{
			Name:     "refusals-teach-nothing",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/system.go", Old: "if err != nil && d.refused != nil {", New: "if err != nil && d.refused != nil && op == OpAllocate {"}},
			Scenario: "TestRefusalsTeach", Package: chunkstore, Symptom: `want "(full|inodes|quota|read_only)"`,
		},
		{
			Name:     "probes-forget-what-was-refused",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/trial.go", Old: "size := min(max(probeSize, d.short.size), d.config.Usual)", New: "size := int64(probeSize)"}},
			Scenario: "TestProbeAsksForWhatWasRefused", Package: chunkstore, Symptom: `it is said to fit`,
		},
		{
			Name:     "refusals-for-good",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/trial.go", Old: "d.WentWell(math.MaxInt64, true)", New: "d.WentWell(-1, math.MaxInt64 == 0)"}},
			Scenario: "TestRefusalsTeach", Package: chunkstore, Symptom: `want ""`,
		},
		{
			Name:     "trash-is-kept-without-inodes",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/freespace.go", Old: "if !IsFull(err) || !d.removeOldest(time.Now()) {", New: "if true {"}},
			Scenario: "TestTrashIsGivenUpForWhatIsRefused", Package: chunkstore, Symptom: `quota`,
		},
		{
			Name:     "every-chunk-is-a-large-one",
			Edits:    []Edit{{File: "datanode/chunkstore/volume.go", Old: "Smallest: chunkfile.SizeOf(dfs.BlockSize),", New: "Smallest: chunkfile.SizeOf(dfs.DefaultChunkSize),"}},
			Scenario: "TestRoomIsJudgedBySize", Package: chunkstore, Symptom: `want ""`,
		},
		{
			Name:     "silent-disks-hold-for-ever",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/trial.go", Old: "return d.silence >= MaxUnresponsive", New: "return false"}},
			Scenario: "TestSilentForMinutes", Package: chunkstore, Symptom: `it still counts`,
		},
		{
			Name:     "pipes-are-opened",
			Edits:    []Edit{{File: "datanode/chunkstore/disk/openfile.go", Old: "f, err := os.OpenFile(path, flag|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)", New: "f, err := os.OpenFile(path, flag, 0)"}, {File: "datanode/chunkstore/disk/openfile.go", Old: "info, err := os.Lstat(path)\n\tif err != nil {\n\t\treturn nil, err\n\t}\n\tif !info.Mode().IsRegular() {", New: "info, err := os.Lstat(path)\n\tif err != nil {\n\t\treturn nil, err\n\t}\n\tif info.IsDir() {"}},
			Scenario: "TestStrangersInPlaceOfChunks", Package: chunkstore, Symptom: `does not respond.*want "corrupt"`,
		},
		{
			Name:     "strangers-stand-in-the-way",
			Edits:    []Edit{{File: "datanode/chunkstore/chunkfile/writer.go", Old: "if err := c.putAside(w.id, c.QuarantineDir(), c.quarantineName(w.id)); err != nil {", New: "if err := fs.ErrExist; err != nil {"}},
			Scenario: "TestStrangersWhereAChunkIsToGo", Package: chunkstore, Symptom: `could not be written`,
		},
		{
			Name:     "failed-snapshots-stay",
			Edits:    []Edit{{File: "cluster/internal/raftdir/snapshots.go", Old: "if failure == nil {", New: "if failure != nil {"}},
			Scenario: "TestFailedSnapshotGivesBackItsRoom", Package: "cluster/internal/raftdir", Symptom: `1 snapshots and 65536 bytes are left`,
		},
		{
			Name:     "whole-snapshot-is-emptied",
			Edits:    []Edit{{File: "cluster/internal/raftdir/snapshots.go", Old: "ok && stat.Nlink == 0 {", New: "ok && stat.Nlink <= 1 {"}},
			Scenario: "TestFailedSnapshotGivesBackItsRoom", Package: "cluster/internal/raftdir", Symptom: `1 snapshots and 0 bytes are left`,
		},
		{
			Name:     "slots-before-bodies",
			Edits:    []Edit{{File: "datanode/put.go", Old: "\tdefer body.close()\n", New: "\tdefer body.close()\n\tif err := body.enter(); err != nil {\n\t\treturn err\n\t}\n"}, {File: "datanode/put.go", Old: "func (b *intake) enter() (err error) {", New: "func (b *intake) enter() (err error) {\n\tif b.slot != nil {\n\t\treturn nil\n\t}"}, {File: "datanode/slots.go", Old: "\tone.leave()\n\tone.cut()\n\treturn true", New: "\treturn false"}},
			Scenario: "TestSilentUploads", Package: datanode, Symptom: `429`,
		},
		{
			Name:     "slots-of-those-who-wait",
			Edits:    []Edit{{File: "datanode/slots.go", Old: "\tone.leave()\n\tone.cut()\n\treturn true", New: "\treturn false"}},
			Scenario: "TestSlotsOfThoseWhoWait", Package: datanode, Symptom: `are being served`,
		},
		{
			Name:     "pace-by-what-was-announced",
			Edits:    []Edit{{File: "datanode/slots.go", Old: "return p.grace + time.Duration(float64(moved)/float64(p.rate)*float64(time.Second))", New: "return 1000 * time.Hour"}},
			Scenario: "TestPace", Package: datanode, Symptom: `bytes after`,
		},
		{
			Name:     "disks-that-hang-are-alive",
			Edits:    []Edit{{File: "datanode/heartbeat.go", Old: "return !h.silent\n", New: "return true\n"}},
			Scenario: "TestNoHeartbeatsWhenNoDiskAnswers", Package: datanode, Symptom: `reports on`,
		},
	}
}
