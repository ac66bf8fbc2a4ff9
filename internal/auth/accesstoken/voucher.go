package accesstoken

import (
	"encoding/binary"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// A DataNode that reconstructs an erasure-coded chunk for a reader needs access tokens for the other shards, which
// hold other people's files. The reader's access token does not prove that need: the DataNode has the key, and
// could forge it. So that token carries a voucher in its MaxSize field: a MAC that only NameNodes can make.

func voucherOf(root [32]byte, epoch uint64, node dfs.NodeID, chunk dfs.ChunkID) int64 {
	digest := sum(root[:], nil, "voucher", strconv.FormatUint(epoch, 10), string(node), chunk.String())
	return int64(binary.LittleEndian.Uint64(digest[:]) >> 1)
}

// Decoders is like Targets, for DataNodes that are to reconstruct a chunk for a reader: each token has a voucher.
func (m *Mint) Decoders(targets []protocol.Target, chunk dfs.ChunkID) []protocol.Target {
	if m == nil {
		return targets
	}
	signed := make([]protocol.Target, 0, len(targets))
	for i := range targets {
		scope := Scope{Operation: Read, Chunk: chunk, MaxSize: voucherOf(m.roots[0], m.epoch, targets[i].ID, chunk)}
		signed = append(signed, m.Targets(targets[i:i+1], scope)...)
	}
	return signed
}

// Voucher returns the voucher of a read request, or "" if the request has no access token.
func Voucher(header http.Header) string {
	if parts := strings.SplitN(header.Get(protocol.HeaderGrant), ".", 4); len(parts) == 4 {
		return parts[2] // MAXSIZE in "OPERATION.EPOCH.MAXSIZE.REST"
	}
	return ""
}

// ReadsReplica tells whether an access token is for reading a replica: it is a Read token without a voucher.
func ReadsReplica(t protocol.AccessToken) bool {
	operation, rest, _ := strings.Cut(string(t), ".")
	_, rest, _ = strings.Cut(rest, ".") // skip the epoch; MaxSize follows
	return operation == string(Read) && strings.HasPrefix(rest, "0.")
}

// CheckVoucher refuses what Decoders has not made for this DataNode and chunk, in this epoch or the
// one before. A cluster that requires no credentials requires no voucher. Errors: ErrExpired.
func (m *Mint) CheckVoucher(voucher string, node dfs.NodeID, chunk dfs.ChunkID) error {
	if m == nil || !m.required {
		return nil
	}
	for _, root := range m.roots {
		for _, epoch := range [...]uint64{m.epoch, m.epoch - 1} {
			want := voucherOf(root, epoch, node, chunk)
			if equal(voucher, strconv.FormatInt(want, 10)) {
				return nil
			}
		}
	}
	return ErrExpired
}
