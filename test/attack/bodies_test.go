//go:build linux

package attack

import (
	"fmt"
	"strings"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

type object = map[string]any

func (d *dealer) key() string {
	return d.of("a", "a/b", "a//b", "a/", "../a", strings.Repeat("k", 300))
}

// ref names an entry of the root that nobody else uses, or one of a directory that is not there.
func (d *dealer) ref() object {
	return object{"dir": 1 + d.IntN(2)<<40, "name": d.of("fuzz", "fuzz-a", "fuzz-b", "fuzz/"), "inode": d.IntN(2) << 41}
}

// objectBody is body for the routes of buckets.
func (d *dealer) objectBody(route protocol.Route) any {
	switch route {
	case protocol.SetBucket:
		return object{"path": d.path(), "versioning": d.of("Enabled", "Suspended", "enabled", "x")}
	case protocol.UpdateObject:
		return object{"path": d.path(), "key": d.key(), "remove": []string{"a"}}
	case protocol.DeleteObject:
		return object{"path": d.path(), "key": d.key(), "version_id": d.of("null", "0000000000000007")}
	case protocol.CreateBucket:
		return object{"path": d.path(), "ownership": d.of("", "ObjectWriter", "x")}
	case protocol.SetBucketAccess:
		return object{"path": d.path(), "setting": d.of("policy", "acl", "x"), "value": d.of("", "{}", `{"Statement":[{}]}`)}
	case protocol.BatchPutObject:
		return frameOf(d, &frame.PutObject, d.file)
	case protocol.BatchObject:
		return frameOf(d, &frame.Object, func() (w frame.WantedObject) {
			w.Path, w.Key = d.path(), d.key()
			return w
		})
	case protocol.BatchObjects:
		return frameOf(d, &frame.Objects, func() frame.ObjectQuery {
			return frame.ObjectQuery{Path: d.path(), Prefix: d.of("", "a"), Delimiter: d.of("", "/"), Versions: d.IntN(2) > 0, AfterKey: d.key(), Limit: 16}
		})
	}
	return nil
}

// editBody is body for the routes of mounts.
func (d *dealer) editBody(route protocol.Route) any {
	switch route {
	case protocol.Link:
		return object{"path": d.path(), "to": d.path()}
	case protocol.WriteFile:
		edit := object{"op": d.of("put", "append", "clone", "punch", "resize", "grow"), "offset": d.IntN(9999), "length": d.IntN(999)}
		return object{"path": d.path(), "source": object{"path": d.path()}, "edits": []any{edit}}
	case protocol.MakeNode:
		return object{"at": d.ref(), "directory": d.IntN(2) > 0}
	case protocol.RemoveName:
		return object{"at": d.ref(), "directory": d.IntN(2) > 0}
	case protocol.LinkName:
		return object{"source": d.ref(), "to": d.ref()}
	case protocol.MoveName:
		return object{"from": d.ref(), "to": d.ref(), "replace": d.IntN(2) > 0}
	case protocol.ChangeNode:
		return object{"at": d.ref(), "remove": []string{"mode"}}
	case protocol.KeepOpen:
		return object{"session": d.IntN(999), "unpin": []int{d.IntN(999)}, "pin": []any{d.ref()}, "edit": d.of("", d.path())}
	case protocol.Delegate:
		return object{"path": d.path(), "write": d.IntN(2) > 0, "inodes": d.IntN(999)}
	case protocol.ApplyOperations:
		return object{"delegation": 1 + d.IntN(999), "operations": []any{object{"kind": d.of("create", "mkdir", "unlink", "rmdir", "setattr"), "at": d.ref()}}}
	case protocol.LockFile:
		return object{"at": d.ref(), "lock": object{"session": d.IntN(999), "kind": d.of("shared", "exclusive", "none"), "start": d.IntN(9), "end": d.IntN(9)}}
	}
	return nil
}

// storageBody is body for the routes of storage policies.
func (d *dealer) storageBody(route protocol.Route) any {
	switch route {
	case protocol.SetPolicy:
		return object{"path": d.path(), "set": object{d.of("redundancy", "dedup", "compression", "x"): d.of("3", "2+1", "on", "zstd")}}
	case protocol.FindStripe:
		return object{"id": d.of("dn1", "nobody"), "chunk": d.chunk()}
	case protocol.FindSiblings:
		return object{"id": d.of("dn1", "nobody"), "chunks": d.chunks(20)}
	case protocol.ExamineChunk:
		chunk := d.committed()
		chunk["form"] = d.of("plain", "zstd", "claimed")
		return object{"chunk": chunk}
	case protocol.ClaimChunk:
		return object{"sha256": fmt.Sprintf("%064x", d.IntN(3))}
	case protocol.ChunkContents:
		return object{"ids": d.chunks(20), "sha256": d.IntN(2) > 0}
	}
	return nil
}
