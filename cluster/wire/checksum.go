package wire

//lint:file-ignore SA1019 the checksum takes the field Leader because Raft no longer reads it

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// Checksum returns a CRC that tells apart two entries with the same index and term, which a rollback of most members
// can cause. 0 means that the checksum is not known, as for the last entry of a snapshot.
func Checksum(e *raft.Log) uint32 {
	switch {
	case e.Type == raft.LogCommand:
		return crc32.ChecksumIEEE(e.Data)
	case !e.AppendedAt.IsZero():
		// The entries that begin a term have no data, so use the leader's timestamp, which is replicated with them.
		return crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(nil, uint64(e.AppendedAt.UnixNano())))
	}
	return 0
}

// SetPrevChecksum adds to a request the Checksum of its previous entry. Raft's message has no field for that,
// so the checksum goes into the obsolete field Leader. A leading zero byte tells it from an address.
func SetPrevChecksum(q *raft.AppendEntriesRequest, checksum uint32) {
	q.Leader = binary.BigEndian.AppendUint32([]byte{0}, checksum)
}

// PrevChecksum returns what SetPrevChecksum has added, or 0.
func PrevChecksum(q *raft.AppendEntriesRequest) uint32 {
	if len(q.Leader) != 5 || q.Leader[0] != 0 {
		return 0
	}
	return binary.BigEndian.Uint32(q.Leader[1:])
}
