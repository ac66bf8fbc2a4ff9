package chunkfile

import (
	"encoding/binary"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// goldenInventory is of incarnation 7 and lists chunk 0x12a. It lacks its checksum.
const goldenInventory = "DFSINV\x00\x01" + "\x07\x00\x00\x00\x00\x00\x00\x00" + "\x2a\x01\x00\x00\x00\x00\x00\x00" + "\x64\x00\x00\x00" + "\x09\x00\x00\x00"

func FuzzInventoryFile(f *testing.F) {
	f.Add(goldenInventory)
	f.Fuzz(func(t *testing.T, text string) {
		known, err := decodeInventory(binary.LittleEndian.AppendUint32([]byte(text), uint32(dfs.ChecksumOf([]byte(text)))), 7)
		if text == goldenInventory && (err != nil || !slices.Equal(known[0x2a], []Info{{0x12a, 100, 9}})) {
			t.Fatalf("%v, %v", known[0x2a], err)
		}
		for shard, list := range known {
			for i, info := range list {
				if info.ID == 0 || shardOf(info.ID) != shard || info.Size < 1 || info.Size > dfs.MaxChunkSize || i > 0 && list[i-1].ID >= info.ID {
					t.Fatalf("%+v is believed", info)
				}
			}
		}
	})
}
