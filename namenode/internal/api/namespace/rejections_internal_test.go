package namespace

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/test/testbed/fsmtest"
)

// rejection is a request, with the code and a part of the message that it is refused with.
type rejection struct {
	code  dfs.Code
	cause string
	route protocol.Route
	query string
	body  any
}

// refuses makes requests, of which none may reach the log.
func (s *served) refuses(t *testing.T, all ...rejection) {
	t.Helper()
	synctest.Wait() // for the tasks
	for _, want := range all {
		before := s.appliedIndex()
		got := s.Call(want.route, want.route.Pattern+want.query, want.body, nil)
		if got.Code != want.code || !strings.Contains(got.Message, want.cause) || s.appliedIndex() != before {
			t.Errorf("%s%s: %+v, and %d entries; want %s, %q", want.route.Pattern, want.query, got, s.appliedIndex()-before, want.code, want.cause)
		}
	}
}

// mkdir returns the inode of a new directory.
func (s *served) mkdir(t *testing.T, text string) (inode uint64) {
	t.Helper()
	path := fsmtest.Path(t, text)
	s.Apply(&fsm.Mkdir{Path: path, Parents: true})
	var found protocol.Inodes
	s.Must(protocol.GetInode, "/inodes?path="+text, nil, &found)
	return found.Inodes[0].Inode
}

// serveBelow has all further requests made by a caller who may do everything, and sees root as /.
func (s *served) serveBelow(t *testing.T, root string) {
	t.Helper()
	path := fsmtest.Path(t, root)
	s.serveWith(t, func(c *api.Request) { c.Root = path })
}

func TestNoInodeLeadsOutOfTheRootOfAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		home, neighbor := s.mkdir(t, "/home/ann"), s.mkdir(t, "/home/anna")
		s.mkdir(t, "/home/ann/d")
		s.mkdir(t, "/home/anna/d")
		s.serveBelow(t, "/home/ann")
		inside, outside := dfs.Ref{Dir: home, Name: "d"}, dfs.Ref{Dir: neighbor, Name: "d"}
		const cause = "not below the root"
		s.refuses(t,
			rejection{dfs.Conflict, cause, protocol.GetInode, fmt.Sprint("?path=d&dir=", neighbor), nil},
			rejection{dfs.Conflict, cause, protocol.ListInodes, fmt.Sprint("?path=d&dir=", neighbor), nil},
			rejection{dfs.Conflict, cause, protocol.MakeNode, "", protocol.MakeNodeRequest{At: dfs.Ref{Dir: neighbor, Name: "new"}}},
			rejection{dfs.Conflict, cause, protocol.RemoveName, "", protocol.RemoveNameRequest{At: outside, Directory: true}},
			rejection{dfs.Conflict, cause, protocol.MoveName, "", protocol.MoveNameRequest{From: outside, To: inside, Replace: true}},
			rejection{dfs.Conflict, cause, protocol.MoveName, "", protocol.MoveNameRequest{From: inside, To: outside, Replace: true}},
			rejection{dfs.Conflict, cause, protocol.MoveName, "", protocol.MoveNameRequest{From: inside, To: outside, Exchange: true}},
			rejection{dfs.Conflict, cause, protocol.LinkName, "", protocol.LinkNameRequest{Source: outside, To: dfs.Ref{Dir: home, Name: "new"}}},
			rejection{dfs.Conflict, cause, protocol.ChangeNode, "", protocol.ChangeNodeRequest{At: outside, Remove: []string{"k"}}},
		)
		s.Must(protocol.RemoveName, "/inodes/remove", protocol.RemoveNameRequest{At: inside, Directory: true}, nil)
	})
}

// Each would be acknowledged, and do something else than its sender thinks.
func TestMisleadingRequestsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		dir := s.mkdir(t, "/b")
		const deny = `{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::b/*"}}`
		file := protocol.FileRef{Path: "/b/f"}
		s.refuses(t,
			rejection{dfs.Invalid, "a deny would bind nobody", protocol.SetBucketAccess, "", protocol.BucketAccessRequest{Path: "/b", Setting: string(iam.SettingPolicy), Value: deny}},
			rejection{dfs.Invalid, "an exchange replaces nothing", protocol.MoveName, "", protocol.MoveNameRequest{From: dfs.Ref{Dir: dir, Name: "f"}, To: dfs.Ref{Dir: dir, Name: "g"}, Exchange: true, Replace: true}},
			rejection{dfs.Invalid, "changes nothing else", protocol.WriteFile, "", protocol.WriteRequest{FileRef: file, Edits: []dfs.Edit{}, Finish: true, Upload: 1}},
			rejection{dfs.Invalid, "one chunk with its pool", protocol.WriteFile, "", protocol.WriteRequest{FileRef: file, Edits: []dfs.Edit{}, Pool: 1}},
		)
	})
}
