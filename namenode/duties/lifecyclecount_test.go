package duties

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

func TestLifecycleKeepsANumberOfVersionsWithoutDays(t *testing.T) {
	g, bucket := newFakeGroup(t), pathOf("/b")
	g.apply(&fsm.RaiseLevel{Level: fsm.ObjectsLevel, Needs: "x"})
	g.apply(&fsm.Mkdir{Path: bucket})
	g.apply(&fsm.SetBucket{Path: bucket, BucketConfig: dfs.BucketConfig{Versioning: dfs.VersioningEnabled}})
	rules := s3meta.EncodeLifecycle(must(g.Freeze().Stat(bucket)).Inode, []dfs.LifecycleRule{{Prefix: "a", NewerNoncurrentVersions: 2}, {Days: 9}})
	g.apply(&fsm.SetAttributes{Target: fsm.Target{Path: bucket}, Set: must(dfs.NewAttributes(map[string]string{dfs.AttrLifecycle: rules}))})
	for _, key := range "aaaaabbbbb" {
		g.apply(&fsm.PutFile{Path: bucket, Replication: 1, ChunkSize: dfs.DefaultChunkSize, Overwrite: true, Terms: &dfs.Terms{Object: &dfs.ObjectTerms{Key: string(key)}}})
	}
	duty := &lifecycle{group: g.group(), day: 24 * time.Hour}
	duty.round()
	left := ""
	must(g.Freeze().ListObjects(bucket, fsm.ObjectQuery{Versions: true}, func(o fsm.Object) bool {
		left += o.Name
		return true
	}))
	if left != "aaabbbbb" {
		t.Errorf("the versions that are left: %s", left)
	}
}
