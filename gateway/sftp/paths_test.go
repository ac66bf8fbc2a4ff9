package sftp

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// requests returns how many the NameNode has served about paths while do ran. Each item of a batch is one.
// Chunk IDs are fetched in the background, and do not count.
func (s *site) requests(do func()) (count int) {
	line := regexp.MustCompile(`(?m)^dfs_namenode_call_seconds_count\{method="(?:GET",route="/(?:stat|files|usage)|PUT",route="/files|POST",route="/(?:preflight|attributes|delete))",status="\d+"\} (\d+)$`)
	add := func(sign int) {
		text, err := admin.New(s.Operator).Metrics(s.t.Context(), s.URLs()[0])
		s.must(err)
		for _, match := range line.FindAllStringSubmatch(text, -1) {
			n, err := strconv.Atoi(match[1])
			s.must(err)
			count += sign * n
		}
	}
	add(-1)
	do()
	add(1)
	return count
}

func TestRequestsDoNotGrowWithTheDepth(t *testing.T) {
	for _, root := range []string{"", "/jail"} {
		t.Run("root="+root, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				s := newSite(t, inproc.Config{}, root)
				dirs := []string{"/near", strings.Repeat("/deep", 12)}
				for _, dir := range dirs {
					s.must(s.Operator.MkdirAll(t.Context(), root+dir))
				}
				c, _ := s.connect("alice", s.key)
				s.put(c, "/near/first", []byte("content"))
				for _, job := range []struct {
					name string
					most int
					do   func(name string)
				}{
					{"put", 5, func(name string) { s.put(c, name, []byte("content")) }},
					{"put with a mode", 5, func(name string) {
						f := s.begin(c, name+"-p", anew, []byte("content"))
						s.must(errors.Join(f.Chmod(0o640), f.Close()))
					}},
					{"get", 2, func(name string) {
						f, err := c.Open(name)
						s.must(err)
						s.must(errors.Join(second(io.ReadAll(f)), f.Close()))
					}},
					{"touch", 3, func(name string) { s.must(c.Chtimes(name, time.Now(), time.Now())) }},
					{"rm", 3, func(name string) { s.must(c.Remove(name)) }},
				} {
					near, deep := s.requests(func() { job.do(dirs[0] + "/f") }), s.requests(func() { job.do(dirs[1] + "/f") })
					if near == 0 || near > job.most || deep != near {
						t.Errorf("%s takes %d requests near the root and %d far below it, want at most %d", job.name, near, deep, job.most)
					}
				}
			})
		})
	}
}

// walk resolves a path by asking for each of its components.
func walk(s *site, c *client.Client, name string) (string, error) {
	done, links := "/", 0
	for rest := strings.Split(name, "/"); len(rest) > 0; {
		next := path.Join(done, rest[0])
		rest = rest[1:]
		entry, err := c.Lstat(client.WithoutLinks(s.t.Context()), next)
		switch {
		case err != nil && !errors.Is(err, client.ErrNotFound):
			return "", err
		case entry.Type != client.TypeSymlink:
			done = next
		case links == 40:
			return "", client.ErrInvalid
		default:
			links++
			if rest = append(strings.Split(entry.Target(), "/"), rest...); path.IsAbs(entry.Target()) {
				done = "/"
			}
		}
	}
	return done, nil
}

// Whatever a key may see, the shortcut tells it no more and no less than a walk.
func TestAPathLeadsWhereItsComponentsLead(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s, ctx := newSite(t, inproc.Config{}, "/s3/b"), t.Context()
		closed, err := client.NewAttributes(map[string]string{"mode": "700", "uid": "2001"})
		s.must(errors.Join(err, s.Operator.MkdirAll(ctx, "/s3/b/open"), s.Operator.MkdirAll(ctx, "/outside")))
		s.must(s.Operator.MkdirWith(ctx, "/s3/b/private", client.MkdirOptions{Attributes: closed}))
		var names []string
		for _, dir := range []string{"", "/open", "/private"} {
			s.must(second(s.Operator.Upload(ctx, "/s3/b"+dir+"/file", strings.NewReader(""), client.UploadOptions{})))
			for name, target := range map[string]string{"in": "/s3/b/open", "out": "/outside", "dangling": "nothing", "loop": "loop", "closed": "/s3/b/private"} {
				s.must(s.Operator.Symlink(ctx, target, "/s3/b"+dir+"/"+name, client.SymlinkOptions{}))
			}
			for _, name := range []string{"file", "missing", "in", "out", "dangling", "loop", "closed"} {
				names = append(names, dir+"/"+name, dir+"/"+name+"/file", dir+"/"+name+"/new/newer")
			}
		}
		s.must(s.Operator.TakeSnapshot(ctx, "/s3/b", "s"))
		keys := map[string]string{
			"writer": s.Key("writer", "write:/"), "reader": s.Key("reader", "read:/s3/b/open"), "adder": s.Key("adder", "add:/s3/b"),
			"stranger": s.Key("stranger", "write:/outside"), "guest": s.Key("guest", "read:/s3/b/private/in/file"), "lister": s.Key("lister", "write:/outside"),
		}
		policy := `{"Statement":[{"Effect":"Allow","Action":["s3:ListBucket","s3:PutObject"],"Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]}]}`
		s.must(second(admin.New(s.Operator).ImportKey(ctx, admin.KeyImport{ID: "lister", Policy: &policy})))
		for who, key := range keys {
			c := inproc.ClientWith(t, s.Cluster, key)
			for _, top := range []string{"/s3/b", "/s3/b/.snapshot/s"} {
				for _, name := range names {
					got, err := c.RealPath(ctx, top+name)
					want, rejection := walk(s, c, top+name)
					if err == nil && got != want || !errors.Is(err, rejection) && fmt.Sprint(err) != fmt.Sprint(rejection) {
						t.Errorf("%s finds %q at %s, %v; want %q, %v", who, got, top+name, err, want, rejection)
					}
				}
			}
		}

		// This key sees the link, and nothing below it.
		lister := inproc.ClientWith(t, s.Cluster, keys["lister"])
		s.must(second(lister.Lstat(ctx, "/s3/b/out")))
		s.fails(second(lister.Lstat(client.WithoutLinks(ctx), "/s3/b/out/new")), client.ErrNotFound)
		c, _ := s.connect("lister", keys["lister"])
		s.fails(second(c.Create("/out/new")), fs.ErrPermission)
		s.lacks("/outside/new")
		s.must(s.Operator.Symlink(ctx, "/outside/new", "/s3/b/last", client.SymlinkOptions{}))
		s.fails(second(c.Create("/last")), fs.ErrPermission)
		s.lacks("/outside/new")
	})
}
