package mutants

import "slices"

// ofNamespace are bugs that count one holder of a chunk too few, let a condition, a quota or a
// grant pass, or believe what an interrupted transfer has left.
func ofNamespace() []Mutant {
	const moments, refusals = "TestSnapshotsAndCopiesKeepTheirMoment", "TestRefusalsChangeNothing"
	return slices.Concat(
		in("fsm/tree/copy.go", "fsm", "TestCopiedFileTakesLittleMemory", "fsck finds the references",
			cut{"copy-counts-one-too-few", "t.refs.Retain(c.Chunks())", ""},
		),
		in("fsm/tree/link.go", "fsm", "TestSnapshotHoldsOnlyWhatItShows", "references; want|nobody looks after",
			cut{"snapshot-counts-one-too-few", "t.refs.Retain(n.Chunks())", ""},
		),
		in("fsm/tree/history.go", "fsm", "TestSnapshotHoldsOnlyWhatItShows", "references; want|nobody looks after",
			cut{"snapshot-forgets-what-moved-out", "if there && now.born <= from {", "if there {"},
			cut{"snapshot-keeps-what-moved-in", "max(from, now.born)", "from"},
		),
		in("fsm/tree/history.go", "fsm", moments, "shows",
			cut{"sweep-drops-what-is-shown", "!h.shown(live, f.Parent, f.born, f.died, &h.searched)", "true"},
		),
		in("fsm/tree/read.go", "fsm", "TestSnapshotHoldsOnlyWhatItShows", "nobody looks after",
			cut{"repair-forgets-snapshots", "!= nil || kept", "!= nil && kept"},
		),
		in("fsm/storage/upload.go", "fsm", "TestPartsAreAdoptedAndConsumed", "references; want",
			cut{"adoption-counts-one-too-few", "l.Chunks.Retain(ids)", ""},
		),
		in("fsm/tree/discard.go", "fsm", "TestPinnedFileStays", "pinned that are not there",
			cut{"purge-ignores-pins", "limit; {\n\tcase t.Pinned(n.ID) != nil:", "limit; {\n\tcase false:"},
		),
		in("fsm/target.go", "fsm", refusals, `want "conflict"`, cut{"any-version-will-do", "c.Version != 0 &&", "false &&"}),
		in("fsm/tree/change.go", "fsm", refusals, `want "over_quota"`, cut{"rename-ignores-quotas", "t.CheckRoom(room, n, n)", "error(nil)"}),
		in("fsm/lease/table.go", "fsm", refusals, `want "locked"`, cut{"one-shared-lock-is-enough", "l.Shared && other.Shared", "other.Shared"}),
		in("fsm/copy.go", "fsm", "TestGrantsOfLevel4", `; want "`,
			cut{"copy-of-anything", "v.Demand(dfs.RightRead, c.From), v.Demand(dfs.RightAdd, c.To), v.demandTransfer(nil, c.From, c.To, dfs.RightAdd)", "v.Demand(dfs.RightAdd, c.To)"},
		),
		in("fsm/write.go", "fsm", "TestGrantsOfLevel4", `; want "`,
			cut{"adoption-of-anything", "v.findReadable(c.Source)", "v.state.tree.Find(c.Source.Path, c.Source.Inode)"},
		),
		in("fsm/permit.go", "fsm", "TestGrantsOfLevel4", `; want "`,
			cut{"add-appends", "overwrite || t.Append)\n\tif err == nil && t.Append", "overwrite)\n\tif false"},
			cut{"trash-of-anybody", "item.Key == v.Key() && ", ""},
			cut{"lease-of-anybody", "l.Key != v.Key()", "l == nil"},
		),
		in("namenode/duties/compact.go", "namenode/duties", "TestCompactionYieldsToAPlainCopy", "under its plain copy",
			cut{"compaction-overtakes-a-plain-copy", "d.plain.unlessCopied(e.Inode, commit)", "commit()"},
		),
		in("fsm/view.go", "fsm", "TestGrantsOfLevel4", `; want "`, cut{"inode-goes-around-grants", " || !v.May(right, path)", ""}),
		in("client/internal/upload/journal.go", "internal/testbed/inproc", "TestResumeComparesTheBytes", "came back different",
			cut{"journal-is-believed", " && bytes.Equal(line.SHA256, sha256Of(data))", " && bytes.Equal(nil, nil)"},
			cut{"journal-goes-by-crc", "bytes.Equal(line.SHA256, sha256Of(data))", "bytes.Equal(nil, nil) && line.Chunk.CRC32C == dfs.ChecksumOf(data)"},
		),
		in("client/internal/localfile/partial.go", "internal/testbed/inproc", "TestResumeComparesTheBytes", "came back different",
			cut{"partial-file-is-believed", " || dfs.Checksum(sum.Sum32()) != chunk.CRC32C", ""},
			cut{"partial-file-goes-by-crc", "bytes.Equal(end, w.trailer)", "bytes.Equal(end, end)"},
		),
	)
}
