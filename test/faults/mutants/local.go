package mutants

import "slices"

// ofLocalReads are bugs of a server that reads its own replicas.
func ofLocalReads() []Mutant {
	const inproc = "test/testbed/inproc"
	return slices.Concat(
		in("internal/protocol/byterange/replica.go", inproc, "TestDamagedLocalReplicasAreReported", "the download has other bytes",
			cut{"local-footers-are-believed", "if whole != p.CRC32C {", "if false {"},
			cut{"local-blocks-are-believed", "; sum != v.blocks[index] {", "; false {"},
		),
		in("datanode/local.go", inproc, "TestALocalDownloadEndsWithTheRightToRead", "outlasts its key",
			cut{"local-reads-need-no-ticket", "accesstoken.Read, id, nil); err != nil {", "accesstoken.Read, id, nil); false {"},
		),
		in("datanode/local.go", inproc, "TestALocalDiskHoldsUpNoDownload", "the download took",
			cut{"local-reads-wait-for-the-disk", "\tcase <-ctx.Done():\n\t\treturn ctx.Err()\n", ""},
		),
		in("internal/clientcore/download/direct.go", inproc, "TestALocalDiskHoldsUpNoDownload", "the download took",
			cut{"cached-reads-wait-for-the-disk", "reading, cancel := context.WithTimeout(ctx, cachedTimeout)", "reading, cancel := context.WithCancel(ctx)"},
		),
		in("datanode/local.go", "datanode", "TestALocalReadThatHangsIsLeftBehind", "into the caller's buffer",
			cut{"local-reads-share-the-buffer", "data := buffer[:len(p)]", "data := p"},
		),
		in("internal/admission/pace.go", "internal/admission", "TestOnlyFastCallersGetWidePieces", "the widest piece has",
			cut{"all-pieces-are-wide", "pace.Wide && a.fast >= provenBytes", "pace.Wide"},
		),
	)
}
