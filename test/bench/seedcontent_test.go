//go:build linux

package bench

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	seededBucket   = "/s3/seeded"
	seededDirs     = 1000 // take turns, so the order of the keys is not that of their chunks
	simulatedNodes = 6
)

// line is the text of a record. It is built without fmt, which would take most of the time of a seed.
type line []byte

func (l line) text(s string) line { return append(l, s...) }

func (l line) number(before string, n int64) line { return strconv.AppendInt(l.text(before), n, 10) }

// hex appends the low bytes of n, and a closing quote.
func (l line) hex(before string, n uint64, bytes int) line {
	var word [8]byte
	binary.BigEndian.PutUint64(word[:], n)
	return append(hex.AppendEncode(l.text(before), word[8-bytes:]), '"')
}

// ids appends a list of consecutive chunk IDs.
func (l line) ids(before string, first dfs.ChunkID, count int) line {
	l = l.text(before)
	for i := range count {
		l = l.hex(`"`, uint64(first)+uint64(i), 8).text(",")
	}
	l[len(l)-1] = ']'
	return l
}

// scrambled stands in for a checksum.
func scrambled(i int) uint64 { return uint64(i+1) * 0x9e3779b97f4a7c15 }

func seededDir(i int) string { return fmt.Sprintf("user-%03d", i%seededDirs) }

// seededName has the same length for all files, so their names sort as their numbers.
func seededName(l line, i int) line { return l.number("file-", int64(1_000_000_000+i)).text(".dat") }

func seededKey(i int) string { return seededDir(i) + "/" + string(seededName(nil, i)) }

// seededInodes returns the directories, and then the files in the order of a snapshot. Rest appends
// the fields of a file from its size on.
func seededInodes(at origin, files int, rest func(l line, i int) line) records {
	return func(emit func([]byte)) {
		var l line
		for dir := range seededDirs {
			emit(fmt.Appendf(l[:0], `{"id":%d,"parent":%d,"name":%q,"type":"directory","mtime_ms":%d,"deep":1,"long":%d,"implicit":true}`,
				at.inode+uint64(dir), at.bucket, seededDir(dir), at.clock, 1+len(seededName(nil, 0))))
		}
		for dir := range seededDirs {
			for i := dir; i < files; i += seededDirs {
				l = l[:0].number(`{"id":`, int64(at.inode)+seededDirs+int64(i)).number(`,"parent":`, int64(at.inode)+int64(dir))
				l = seededName(l.text(`,"name":"`), i).number(`","type":"file","mtime_ms":`, at.clock)
				l = rest(l, i).text("}")
				emit(l)
			}
		}
	}
}

// seededChunks returns the chunks of files. Describe gives the size and the references of each.
func seededChunks(at origin, files content, describe func(i int) (size, refs int64)) records {
	return func(emit func([]byte)) {
		var l line
		var nodes []int
		_, count := files.counts()
		for i := range count {
			size, refs := describe(i)
			l = l[:0].hex(`{"id":"`, uint64(at.chunk)+uint64(i), 8).number(`,"size":`, size).hex(`,"crc32c":"`, scrambled(i)>>32, 4)
			l = l.number(`,"refs":`, refs).text(`,"upload":0,"replicas":[`)
			nodes = files.holders(nodes[:0], i)
			for j, place := range nodes {
				nodes[j] = at.nodes[place]
			}
			slices.Sort(nodes)
			for _, node := range nodes {
				l = l.number("", int64(node)).text(",")
			}
			l = l[:len(l)-1].text("]}")
			emit(l)
		}
	}
}

// sdkObjects is so many objects of one chunk with three replicas, and with the attributes that
// PutObject of boto3 leaves.
type sdkObjects int

func (o sdkObjects) counts() (inodes, chunks int) { return seededDirs + int(o), int(o) }

func (o sdkObjects) key(i int) string { return seededKey(i % int(o)) }

func (o sdkObjects) holders(places []int, i int) []int {
	return append(places, i%simulatedNodes, (i+1)%simulatedNodes, (i+2)%simulatedNodes)
}

func (o sdkObjects) sections(at origin) map[string]records {
	const size = 100 * kib
	return map[string]records{
		"inodes": seededInodes(at, int(o), func(l line, i int) line {
			l = l.number(`,"size":`, size).number(`,"replication":3,"chunk_size":`, dfs.DefaultChunkSize).ids(`,"chunks":[`, at.chunk+dfs.ChunkID(i), 1)
			var checksum [4]byte
			binary.BigEndian.PutUint32(checksum[:], uint32(scrambled(i)))
			l = base64.StdEncoding.AppendEncode(l.text(`,"attributes":"checksum-crc32\u0000`), checksum[:])
			l = l.hex(`\u0000content-type\u0000image/jpeg\u0000etag\u0000`, scrambled(i), 8)
			l = l[:len(l)-1].hex("", scrambled(-i), 8)
			return l[:len(l)-1].text(`\u0000"`)
		}),
		"chunks": seededChunks(at, o, func(int) (int64, int64) { return size, 1 }),
	}
}

// codedFiles is so many files of 1 GiB as 4+2. The parity chunks of a file follow its data chunks.
type codedFiles int

const (
	dataShards, parityShards = 4, 2

	dataPerFile    = gib / dfs.DefaultChunkSize
	stripesPerFile = dataPerFile / dataShards
	shardsPerFile  = dataPerFile + stripesPerFile*parityShards
)

func (f codedFiles) counts() (inodes, chunks int) { return seededDirs + int(f), int(f) * shardsPerFile }

func (f codedFiles) key(i int) string { return seededKey(i % int(f)) }

func (f codedFiles) holders(places []int, i int) []int {
	i %= shardsPerFile
	if parity := i - dataPerFile; parity >= 0 {
		return append(places, (parity/parityShards+dataShards+parity%parityShards)%simulatedNodes)
	}
	return append(places, (i/dataShards+i%dataShards)%simulatedNodes)
}

func (f codedFiles) sections(at origin) map[string]records {
	const paritySize = 4195384 // of four whole chunks
	first := func(file int) dfs.ChunkID { return at.chunk + dfs.ChunkID(file*shardsPerFile) }
	return map[string]records{
		"inodes": seededInodes(at, int(f), func(l line, i int) line {
			return l.number(`,"size":`, gib).number(`,"replication":3,"chunk_size":`, dfs.DefaultChunkSize).ids(`,"chunks":[`, first(i), dataPerFile)
		}),
		"chunks": seededChunks(at, f, func(i int) (int64, int64) {
			if i%shardsPerFile < dataPerFile {
				return dfs.DefaultChunkSize, 1
			}
			return paritySize, 0
		}),
		"stripes": func(emit func([]byte)) {
			var l line
			for i := range int(f) * stripesPerFile {
				file, stripe := first(i/stripesPerFile), dfs.ChunkID(i%stripesPerFile)
				l = l[:0].hex(`{"id":"`, uint64(file+dataPerFile+stripe*parityShards), 8).ids(`,"data":[`, file+stripe*dataShards, dataShards)
				l = l.number(`,"parity":`, parityShards).text(`,"phase":2}`)
				emit(l)
			}
		},
	}
}
