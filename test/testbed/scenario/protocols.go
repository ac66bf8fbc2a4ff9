package scenario

import (
	"bytes"
	"cmp"
	"crypto/md5"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/pkg/sftp"
)

// protocol is one way to use files. An operation that it lacks is nil.
type protocol struct {
	name    string
	inPlace bool // a write that fails may leave a part

	read             func(c caller, name string) (string, error)
	list             func(c caller, dir string) ([]string, error)
	put, append      func(c caller, name, data string) error
	edit             func(c caller, name, data string, offsets []int) error
	truncate         func(c caller, name string, size int) error
	copy, move, link func(c caller, from, to string) error
	remove           func(c caller, name string) error
}

var protocols = []protocol{cliProtocol, s3Protocol, davProtocol, sftpProtocol, mountProtocol}

// serves reports whether a user can address a path in this protocol.
func (p protocol) serves(u user, name string) bool {
	if p.name == s3Protocol.name {
		return bucketOf(name) != ""
	}
	return !isOdd(name) && (p.name != mountProtocol.name || slices.Contains(mountUsers, u))
}

func errorOf[T any](_ T, err error) error { return err }

var cliProtocol = protocol{
	name: "CLI",
	read: func(c caller, name string) (string, error) { return c.dfs("", "cat", name) },
	list: func(c caller, dir string) (names []string, _ error) {
		output, err := c.dfs("", "--json", "ls", dir)
		if err != nil {
			return nil, err
		}
		var listing struct{ Entries []struct{ Name string } }
		err = json.Unmarshal([]byte(output), &listing)
		for _, entry := range listing.Entries {
			names = append(names, entry.Name)
		}
		return names, err
	},
	put: func(c caller, name, data string) error {
		return errorOf(c.dfs(data, "put", "-f", "--chunk-size", "128k", "-", name))
	},
	append: func(c caller, name, data string) error { return errorOf(c.dfs(data, "append", "-", name)) },
	truncate: func(c caller, name string, size int) error {
		return errorOf(c.dfs("", "truncate", strconv.Itoa(size), name))
	},
	copy:   func(c caller, from, to string) error { return errorOf(c.dfs("", "cp", "-f", from, to)) },
	move:   func(c caller, from, to string) error { return errorOf(c.dfs("", "mv", "-f", from, to)) },
	link:   func(c caller, from, to string) error { return errorOf(c.dfs("", "ln", from, to)) },
	remove: func(c caller, name string) error { return errorOf(c.dfs("", "rm", "--permanent", name)) },
}

// errStaleMetadata says that what sync tools compare describes other content.
var errStaleMetadata = errors.New("stale metadata")

// stampOf is the modification time that S3 uploads bring, as those of rclone do. It follows from
// the content, and begins with "10".
func stampOf(content string) string {
	return fmt.Sprintf("10%08d", crc32.ChecksumIEEE([]byte(content))%1e8)
}

var s3Protocol = protocol{
	name: "S3",
	read: func(c caller, name string) (string, error) {
		response, err := c.s3(http.MethodGet, objectURL(name), "")
		if err != nil {
			return "", err
		}
		content := string(response.Body)
		if etag := response.Header.Get("ETag"); !strings.Contains(etag, "-") && etag != fmt.Sprintf(`"%x"`, md5.Sum(response.Body)) {
			return content, fmt.Errorf("%w: the ETag is not the MD5", errStaleMetadata)
		}
		if stamp := response.Header.Get("X-Amz-Meta-Mtime"); strings.HasPrefix(stamp, "10") && !strings.HasPrefix(stamp, stampOf(content)) {
			return content, fmt.Errorf("%w: x-amz-meta-mtime is that of earlier content", errStaleMetadata)
		}
		return content, nil
	},
	list: func(c caller, dir string) (names []string, _ error) {
		prefix := path.Base(dir) + "/"
		response, err := c.s3(http.MethodGet, "/"+bucketOf(dir)+"?list-type=2&prefix="+url.QueryEscape(prefix), "")
		if err != nil {
			return nil, err
		}
		page, err := response.Listing()
		for _, key := range page.Keys {
			if key != prefix {
				names = append(names, strings.TrimPrefix(key, prefix))
			}
		}
		return names, err
	},
	put: func(c caller, name, data string) error {
		return errorOf(c.s3(http.MethodPut, objectURL(name), data, "X-Amz-Meta-Mtime", stampOf(data)))
	},
	copy: func(c caller, from, to string) error {
		return errorOf(c.s3(http.MethodPut, objectURL(to), "", "X-Amz-Copy-Source", objectURL(from)))
	},
	remove: func(c caller, name string) error { return errorOf(c.s3(http.MethodDelete, objectURL(name), "")) },
}

var davProtocol = protocol{
	name: "WebDAV",
	read: func(c caller, name string) (string, error) { return c.dav(http.MethodGet, name, "") },
	list: func(c caller, dir string) (names []string, _ error) {
		body, err := c.dav("PROPFIND", dir+"/", "", "Depth", "1")
		if err != nil {
			return nil, err
		}
		var listing struct {
			Links []string `xml:"response>href"`
		}
		if err := xml.Unmarshal([]byte(body), &listing); err != nil {
			return nil, err
		}
		for _, link := range listing.Links {
			name, err := url.PathUnescape(link)
			if err != nil {
				return nil, err
			}
			if path.Clean(name) != dir {
				names = append(names, path.Base(name))
			}
		}
		return names, nil
	},
	put: func(c caller, name, data string) error { return errorOf(c.dav(http.MethodPut, name, data)) },
	copy: func(c caller, from, to string) error {
		return errorOf(c.dav("COPY", from, "", "Destination", c.davURL(to)))
	},
	move: func(c caller, from, to string) error {
		return errorOf(c.dav("MOVE", from, "", "Destination", c.davURL(to)))
	},
	remove: func(c caller, name string) error { return errorOf(c.dav(http.MethodDelete, name, "")) },
}

// openFile is a file of SFTP or of a mount.
type openFile interface {
	io.WriteCloser
	io.WriterAt
}

// writeAndClose writes data at each offset, or without any at the file's position.
func writeAndClose(f openFile, data string, offsets []int) (err error) {
	if len(offsets) == 0 {
		_, err = f.Write([]byte(data))
	}
	for _, offset := range offsets {
		if _, err = f.WriteAt([]byte(data), int64(offset)); err != nil {
			break
		}
	}
	return cmp.Or(err, f.Close())
}

func sftpWrite(c caller, name string, flags int, data string, offsets []int) error {
	return c.sftp(func(s *sftp.Client) error {
		f, err := s.OpenFile(name, os.O_WRONLY|flags)
		if err != nil {
			return err
		}
		return writeAndClose(f, data, offsets)
	})
}

var sftpProtocol = protocol{
	name: "SFTP", inPlace: true,
	read: func(c caller, name string) (string, error) {
		var content bytes.Buffer
		err := c.sftp(func(s *sftp.Client) error {
			f, err := s.Open(name)
			if err != nil {
				return err
			}
			return cmp.Or(errorOf(content.ReadFrom(f)), f.Close())
		})
		return content.String(), err
	},
	list: func(c caller, dir string) (names []string, _ error) {
		err := c.sftp(func(s *sftp.Client) error {
			entries, err := s.ReadDir(dir)
			for _, entry := range entries {
				names = append(names, entry.Name())
			}
			return err
		})
		return names, err
	},
	put:  func(c caller, name, data string) error { return sftpWrite(c, name, os.O_CREATE|os.O_TRUNC, data, nil) },
	edit: func(c caller, name, data string, offsets []int) error { return sftpWrite(c, name, 0, data, offsets) },
	truncate: func(c caller, name string, size int) error {
		return c.sftp(func(s *sftp.Client) error { return s.Truncate(name, int64(size)) })
	},
	move: func(c caller, from, to string) error {
		return c.sftp(func(s *sftp.Client) error { return s.PosixRename(from, to) })
	},
	link: func(c caller, from, to string) error {
		return c.sftp(func(s *sftp.Client) error { return s.Link(from, to) })
	},
	remove: func(c caller, name string) error {
		return c.sftp(func(s *sftp.Client) error { return s.Remove(name) })
	},
}
