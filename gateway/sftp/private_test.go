package sftp

import (
	"io"
	"io/fs"
	"testing"

	"github.com/pkg/sftp"

	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestNoRequestGivesWhatIsPrivate(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newSite(t, inproc.Config{}, "")
		p := s.Plant()
		read := func(c *sftp.Client, name string) (all []any) {
			if f, err := c.Open(name); err == nil {
				content, err := io.ReadAll(f)
				all = append(all, string(content), err, f.Close())
			}
			infos, err := c.ReadDir(name)
			for _, info := range infos {
				all = append(all, info.Name())
			}
			return append(all, err)
		}
		nurse, conn := s.connect("nurse", p.Nurse)
		defer conn.Close()
		if !p.Leaks(read(nurse, "/s3/plain/study/diary")) || !p.Leaks(read(nurse, "/s3/plain/study/ward")) {
			t.Error("a leak would be overlooked")
		}
		bob, conn := s.connect("bob", p.Bob)
		defer conn.Close()
		for _, name := range p.Paths {
			p.Check(name, read(bob, name))
		}
		for _, name := range append(p.Hidden(), "/s3/plain/study/ward") {
			s.fails(second(bob.ReadDir(name)), fs.ErrPermission)
			for _, err := range []error{
				bob.Chmod(name, 0o777), bob.Chown(name, 1, 1), bob.Truncate(name, 0), bob.PosixRename(name, "/s3/plain/mine"), bob.Link(name, "/s3/plain/mine"),
				bob.Remove(name), bob.Mkdir(name + "/new"), bob.Symlink("x", name+"/new"), second(bob.Create(name + "/new")), second(bob.Lstat(name + "/new")),
			} {
				s.fails(err, nil)
				p.Check(name, err)
			}
		}
	})
}
