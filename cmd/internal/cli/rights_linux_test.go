package cli_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/gateway/s3"
	sftpgateway "github.com/dfs-go/dfs-go/gateway/sftp"
	"github.com/dfs-go/dfs-go/gateway/webdav"
	"github.com/dfs-go/dfs-go/mount"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// entrance is one way into a bucket. Paths are those of the cluster.
type entrance struct{ put, remove func(path string) error }

// rightsSite is a cluster with all gateways.
type rightsSite struct {
	*gateways.Bed
	s3, webdav, sftp string
	provider         *idp.Provider // of federated users; nil where users have keys
}

const oldContent, newContent = "old", "new, and too long for the quota"

// allowAll is a session policy that must change nothing.
const allowAll = `{"Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`

func newRightsSite(t *testing.T) rightsSite {
	bed := gateways.New(t, inproc.Config{})
	gateway := bed.Gateway()
	objects, errS3 := s3.New(gateway, s3.Config{})
	dav, errDAV := webdav.New(gateway, webdav.Config{})
	server, errSFTP := sftpgateway.New(gateway, sftpgateway.Config{HostKeyFile: filepath.Join(t.TempDir(), "key")})
	succeed(t, errS3, errDAV, errSFTP)
	return rightsSite{bed, bed.Serve(gateway, "s3", objects), bed.Serve(gateway, "webdav", dav), bed.Listen(server.Serve), nil}
}

// addUser returns the name of a new user, and its key or login.
func (s rightsSite) addUser(t *testing.T, name, grant string) (user, key string) {
	if s.provider == nil {
		return name, s.Key(name, strings.ReplaceAll(grant, "{user}", name))
	}
	operator := admin.New(s.Operator)
	_, err := operator.GrantRule(t.Context(), "ci", admin.Rule{Subject: name, Grants: []string{grant}})
	succeed(t, err)
	login, err := operator.LoginWithToken(t.Context(), s.provider.Token(idp.Claims{"sub": name}), 0)
	succeed(t, err)
	return login.Key, login.Text
}

// s3Caller signs with a credential from STS if it is to have a session policy, or if the user has no key.
func (s rightsSite) s3Caller(t *testing.T, user, key string, withPolicy bool) *gateways.S3 {
	caller := gateways.Caller(t, s.s3, user, key)
	var issued gateways.Answer
	switch {
	case s.provider != nil:
		token := s.provider.Token(idp.Claims{"sub": strings.TrimPrefix(user, "ci.")})
		parameters := []string{"WebIdentityToken", token}
		if withPolicy {
			parameters = append(parameters, "Policy", allowAll)
		}
		issued = caller.STS(t.Context(), "AssumeRoleWithWebIdentity", parameters...)
	case withPolicy:
		issued = caller.STS(t.Context(), "AssumeRole", "Policy", allowAll)
	default:
		return caller
	}
	succeed(t, failureOf(issued))
	return caller.Using(issued)
}

func (s rightsSite) enter(t *testing.T, way, user, key string) entrance {
	local, empty := filepath.Join(t.TempDir(), "file"), t.TempDir()
	succeed(t, os.WriteFile(local, []byte(newContent), 0o644))
	succeed(t, os.Chmod(empty, 0o755)) // whatever the umask: sync would set another mode, which needs a grant
	t.Setenv("DFS_KEY", key)
	command := func(args ...string) error {
		if strings.HasPrefix(way, "dry-") {
			args = append(args, "--dry-run")
		}
		if got := run(t, cli.ClientMain, "", append(args, "--namenodes", s.URLs()[0])...); got.code != 0 {
			return errors.New(got.errors)
		}
		return nil
	}
	switch strings.TrimPrefix(way, "dry-") {
	case "command":
		return entrance{func(p string) error { return command("put", "-f", local, p) }, func(p string) error { return command("rm", p) }}
	case "tree":
		return entrance{remove: func(p string) error { return command("rm", "-r", p) }, put: func(p string) error {
			top, bucket := t.TempDir(), "/s3/"+user
			name := top + strings.TrimPrefix(p, bucket)
			succeed(t, os.MkdirAll(filepath.Dir(name), 0o755), os.Link(local, name))
			return command("put", "-r", "-f", top+"/.", bucket)
		}}
	case "sync":
		return entrance{
			func(p string) error { return command("sync", local, "dfs:"+p) },
			func(p string) error {
				succeed(t, os.WriteFile(empty+"/kept", nil, 0o644)) // an empty source deletes nothing
				return command("sync", "--delete", empty, "dfs:"+filepath.Dir(p))
			},
		}
	case "s3", "multipart", "session", "session-multipart":
		return s.overS3(t, s.s3Caller(t, user, key, strings.HasPrefix(way, "session")), strings.HasSuffix(way, "multipart"))
	case "webdav":
		caller := gateways.Caller(t, strings.Replace(s.webdav, "//", "//"+user+":"+key+"@", 1), "", "")
		return entrance{
			func(p string) error { return failureOf(caller.Do(t.Context(), "PUT", p, []byte(newContent))) },
			func(p string) error { return failureOf(caller.Do(t.Context(), "DELETE", p, nil)) },
		}
	case "sftp":
		return s.overSFTP(t, user, key)
	}
	return s.mounted(t, "/s3/"+user, key)
}

func failureOf(a gateways.Answer) error {
	if a.Status/100 != 2 || a.Field("Code") != "" {
		return errors.New(a.String())
	}
	return nil
}

func (s rightsSite) overS3(t *testing.T, caller *gateways.S3, inParts bool) entrance {
	do := func(method, p string, body []byte) gateways.Answer {
		return caller.Do(t.Context(), method, strings.TrimPrefix(p, "/s3"), body)
	}
	put := func(p string) error {
		if !inParts {
			return failureOf(do("PUT", p, []byte(newContent)))
		}
		begun := do("POST", p+"?uploads=", nil)
		upload := p + "?uploadId=" + begun.Field("UploadId")
		part := do("PUT", upload+"&partNumber=1", []byte(newContent))
		return cmp.Or(failureOf(begun), failureOf(part), failureOf(do("POST", upload, gateways.Completion(part.Header.Get("ETag")))))
	}
	return entrance{put, func(p string) error { return failureOf(do("DELETE", p, nil)) }}
}

func (s rightsSite) overSFTP(t *testing.T, user, key string) entrance {
	config := &ssh.ClientConfig{User: user, Auth: []ssh.AuthMethod{ssh.Password(key)}, HostKeyCallback: ssh.InsecureIgnoreHostKey()}
	conn, channels, requests, err := ssh.NewClientConn(port.Dial(t, s.sftp), s.sftp, config)
	succeed(t, err)
	c, err := sftp.NewClient(ssh.NewClient(conn, channels, requests))
	succeed(t, err)
	return entrance{remove: c.Remove, put: func(p string) error {
		f, err := c.OpenFile(p, os.O_WRONLY|os.O_CREATE|os.O_TRUNC)
		if err != nil {
			return err
		}
		_, err = f.Write([]byte(newContent))
		return cmp.Or(err, f.Close())
	}}
}

func (s rightsSite) mounted(t *testing.T, root, key string) entrance {
	device, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil || device.Close() != nil || os.Geteuid() != 0 {
		t.Skip("needs root and /dev/fuse")
	}
	dir, c := t.TempDir(), inproc.ClientWith(t, s.Cluster, key)
	ready, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- mount.Serve(t.Context(), c, mount.Config{Dir: dir, Root: root, Logger: s.Logger("mount")}, func() { close(ready) })
	}()
	select {
	case <-ready:
		t.Cleanup(func() { <-ended }) // it tells again of what was refused
	case err := <-ended:
		t.Fatal(err)
	}
	return entrance{
		remove: func(p string) error { return os.Remove(dir + strings.TrimPrefix(p, root)) },
		put: func(p string) error { // not by package os, whose poller would wait for this very process
			flags := syscall.O_WRONLY | syscall.O_CREAT | syscall.O_CLOEXEC
			if strings.HasSuffix(root, "allow-put") { // it can replace a file, but not edit one
				flags |= syscall.O_TRUNC
			}
			fd, err := syscall.Open(dir+strings.TrimPrefix(p, root), flags, 0o644)
			if err != nil {
				return err
			}
			_, err = syscall.Write(fd, []byte(newContent))
			return cmp.Or(err, syscall.Fsync(fd), syscall.Close(fd))
		},
	}
}

func TestRightsAreTheSameEverywhere(t *testing.T) {
	for name, federated := range map[string]bool{"key": false, "login": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) {
				checkRights(t, federated, "command dry-command tree sync dry-sync s3 multipart session session-multipart webdav sftp")
			})
		})
		t.Run(name+" in a mount", func(t *testing.T) { checkRights(t, federated, "mount") })
	}
}

func checkRights(t *testing.T, federated bool, ways string) {
	site := newRightsSite(t)
	if federated {
		site.provider = idp.Start(t)
		_, err := admin.New(site.Operator).SetProvider(t.Context(), admin.Provider{Name: "ci", Issuer: site.provider.URL, Audience: idp.Audience})
		succeed(t, err)
	}
	const fromHere = `,"Condition":{"IpAddress":{"aws:SourceIp":"127.0.0.0/8"},"Null":{"aws:SecureTransport":"false"}}`
	for _, row := range []struct {
		name, grant, statement string
		puts, removes          bool
	}{
		{"grant", "write:/s3", "", true, true},
		{"reader", "read:/s3", "", false, false},
		{"owner", "buckets:/s3", "", true, true},
		{"allow", "metrics", `"Effect":"Allow","Action":"s3:*"` + fromHere, true, true},
		{"allow-put", "metrics", `"Effect":"Allow","Action":"s3:PutObject"`, true, false},
		{"deny", "write:/s3", `"Effect":"Deny","Action":["s3:PutObject","s3:DeleteObject"]`, false, false},
		{"deny-delete", "write:/s3", `"Effect":"Deny","Action":"s3:DeleteObject"`, true, false},
		{"quota", "write:/s3/{user}", "", false, true},
	} {
		user, key := site.addUser(t, row.name, row.grant)
		bucket, creator := "/s3/"+user, site.Operator
		if row.name == "owner" {
			creator = inproc.ClientWith(t, site.Cluster, key)
		}
		if row.name != "quota" { // it came with the key
			succeed(t, admin.New(creator).CreateBucket(t.Context(), bucket, nil, "", ""))
		}
		if row.statement != "" {
			policy := fmt.Sprintf(`{"Statement":[{%s,"Principal":{"AWS":"%s"},"Resource":["arn:aws:s3:::%[2]s","arn:aws:s3:::%[2]s/*"]}]}`, row.statement, user)
			succeed(t, admin.New(site.Operator).SetBucketAccess(t.Context(), bucket, "policy", policy))
		}
		for way := range strings.FieldsSeq(ways) {
			dir := bucket + "/" + way
			inproc.Put(t, site.Operator, dir+"/old", []byte(oldContent))
			if row.name == "quota" {
				site.leaveSpace(t, bucket, key, 5)
			}
			in := site.enter(t, way, user, key)
			check := func(change func(string) error, name string, allowed bool, result string) {
				t.Helper()
				err := change(dir + name)
				var content bytes.Buffer
				_, missing := site.Operator.Download(t.Context(), dir+name, &content, client.DownloadOptions{})
				done := content.String() == result && (result != "" || errors.Is(missing, client.ErrNotFound))
				if (err == nil) != allowed || done != (allowed && !strings.HasPrefix(way, "dry-")) {
					t.Errorf("%s/%s: making %s %q: %v; it is %q; allowed: %t", row.name, way, name, result, err, &content, allowed)
				}
			}
			check(in.put, "/new", row.puts, newContent)
			if row.name == "allow-put" && (way == "tree" || strings.HasSuffix(way, "sync")) { // they replace and delete only what they can list
				continue
			}
			check(in.put, "/old", row.puts, newContent)
			check(in.remove, "/old", row.removes, "")
		}
	}
}

// leaveSpace sets a quota on /s3, above the grant of a key.
func (s rightsSite) leaveSpace(t *testing.T, bucket, key string, free int64) {
	usage, err := s.Operator.Usage(t.Context(), "/s3")
	succeed(t, err, s.Operator.SetQuota(t.Context(), "/s3", client.Quota{Bytes: usage.Bytes + free}))
	freeSpace, err := inproc.ClientWith(t, s.Cluster, key).Room(t.Context(), bucket)
	if err != nil || freeSpace.QuotaBytes != free || freeSpace.ClusterBytes == math.MaxInt64 {
		t.Errorf("%+v, %v; want %d bytes free", freeSpace, err, free)
	}
}
