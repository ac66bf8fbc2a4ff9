package scenario

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// This file reads data directories by docs/dev/disk-formats.md, without the code of a DataNode.

// location is a disk of a server.
type location struct{ server, dir string }

// holdings has the places of each chunk, by its ID.
type holdings map[string][]location

// readDisks returns what the data directories of all servers hold. It can miss a chunk that moves meanwhile.
func (c *cluster) readDisks() holdings {
	held := make(holdings)
	for _, server := range c.bed.Servers() {
		for _, dir := range c.bed.Dirs(server) {
			for _, id := range chunksIn(dir) {
				held[id] = append(held[id], location{server, dir})
			}
		}
	}
	return held
}

// hasLastCopy reports whether a disk holds a chunk that no other server holds.
func (h holdings) hasLastCopy(disk location) bool {
	for _, locations := range h {
		elsewhere := slices.ContainsFunc(locations, func(p location) bool { return p.server != disk.server })
		if slices.Contains(locations, disk) && !elsewhere {
			return true
		}
	}
	return false
}

// chunksIn returns the IDs of the chunks in a data directory, each once. A file that has just gone holds none.
func chunksIn(dir string) (ids []string) {
	files, _ := filepath.Glob(filepath.Join(dir, "chunks/*/*")) // the patterns are valid
	for _, name := range files {
		if info, err := os.Stat(name); err == nil && info.Size() > 0 {
			ids = append(ids, filepath.Base(name))
		}
	}
	segments, _ := filepath.Glob(filepath.Join(dir, "segments/*.seg"))
	for _, name := range segments {
		if index, err := os.ReadFile(strings.TrimSuffix(name, ".seg") + ".idx"); err == nil {
			ids = append(ids, chunksInIndex(index)...)
		} else if segment, err := os.ReadFile(name); err == nil {
			ids = append(ids, chunksInSegment(segment)...)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func chunksInIndex(index []byte) (ids []string) {
	const head, entrySize = 40, 24
	for at := head; at+entrySize <= len(index); at += entrySize {
		if entry := index[at : at+entrySize]; isLive(index, int(binary.LittleEndian.Uint32(entry[8:])), entry) {
			ids = append(ids, chunkID(entry))
		}
	}
	return ids
}

func chunksInSegment(segment []byte) (ids []string) {
	const head, headerSize, blockSize = 32, 32, 65536
	for at := head; at+headerSize <= len(segment) && string(segment[at:at+4]) == "DFSR"; {
		header := segment[at : at+headerSize]
		size := int(binary.LittleEndian.Uint32(header[4:]))
		if size > 0 && isLive(segment, at, header) { // a commit mark has no data
			ids = append(ids, chunkID(header[8:]))
		}
		if size > blockSize {
			size += 4 * ((size + blockSize - 1) / blockSize)
		}
		at += headerSize + (size+7)&^7
	}
	return ids
}

// isLive reports whether an entry of a segment or index ends with its checksum. A removed entry ends with the complement.
func isLive(file []byte, offset int, entry []byte) bool {
	covered, sum := entry[:len(entry)-4], entry[len(entry)-4:]
	salted := slices.Concat(file[16:24], binary.LittleEndian.AppendUint32(nil, uint32(offset)), covered)
	return crc32.Checksum(salted, crc32.MakeTable(crc32.Castagnoli)) == binary.LittleEndian.Uint32(sum)
}

func chunkID(field []byte) string { return fmt.Sprintf("%016x", binary.LittleEndian.Uint64(field)) }
