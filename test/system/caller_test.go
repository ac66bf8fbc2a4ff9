//go:build linux

package system

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pkg/sftp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/testbed/gateways"
)

// caller is a user for the time of one operation. Its errors match fs.ErrNotExist and
// fs.ErrPermission where the protocol says so.
type caller struct {
	*cluster
	user   user
	server string        // whose gateways it uses
	limit  time.Duration // after which it gives up

	credential *gateways.Answer // the temporary one that signs its S3 requests; nil for the key
}

// transientText matches errors that a cluster without faults may give on a slow machine.
var transientText = regexp.MustCompile(`(?i)unavailable|unreachable|not_leader|unknown_outcome|time(d )?out|deadline|status 503|input/output error|connection lost|leader|DataNodes?\b`)

func isRefusal(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
}

// execute runs a command, and kills it after the limit.
func execute(cmd *exec.Cmd, input string, limit time.Duration) (string, error) {
	var stdout, stderr strings.Builder
	cmd.Stdin = strings.NewReader(input)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Start(); err != nil {
		return "", err
	}
	timer := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() }) // it may just have ended
	err := cmd.Wait()
	inTime := timer.Stop()
	said := strings.TrimSpace(stderr.String())
	verdict := said[max(0, strings.LastIndex(said, "dfs: ")):] // retries come before it
	switch {
	case err == nil:
		return stdout.String(), nil
	case !inTime:
		err = context.DeadlineExceeded
	case strings.Contains(verdict, "forbidden"):
		err = fs.ErrPermission
	case strings.Contains(verdict, "not_found"):
		err = fs.ErrNotExist
	}
	return stdout.String(), fmt.Errorf("%w: %s", err, said[max(0, len(said)-700):])
}

func (c caller) dfs(input string, args ...string) (string, error) {
	flags := []string{"--verbose", "--no-glob", "--timeout", (c.limit / 2).String()}
	return execute(c.bed.CommandAs(c.keys[c.user], append(flags, args...)...), input, c.limit)
}

func statusError(status int, body []byte) error {
	switch {
	case status == http.StatusNotFound:
		return fmt.Errorf("%w: %.300s", fs.ErrNotExist, body)
	case status == http.StatusForbidden || status == http.StatusUnauthorized:
		return fmt.Errorf("%w: %.300s", fs.ErrPermission, body)
	case status >= http.StatusMultipleChoices:
		return fmt.Errorf("status %d: %.300s", status, body)
	}
	return nil
}

// objectURL returns the escaped path of a file in S3 requests.
func objectURL(name string) string { return gateways.Escape(strings.TrimPrefix(name, "/s3")) }

func (c caller) s3(method, target, body string, headers ...string) (gateways.Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.limit)
	defer cancel()
	sum := md5.Sum([]byte(body))
	headers = append(headers, "Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	signer := gateways.NewS3(c.bed.S3URL(c.server), string(c.user), c.keys[c.user]).Over(c.http)
	if c.credential != nil {
		signer = signer.Using(*c.credential)
		c.note("%s signs %s %s with the temporary credential %s", c.user, method, target, signer.Name)
	}
	answer := signer.Do(ctx, method, target, []byte(body), headers...)
	if answer.Status == http.StatusOK && method != http.MethodGet && answer.Field("Code") != "" {
		return answer, statusError(http.StatusServiceUnavailable, answer.Body) // S3 may fail after its header
	}
	return answer, cmp.Or(answer.Err, statusError(answer.Status, answer.Body))
}

func (c caller) davURL(name string) string { return c.bed.WebDAVURL(c.server) + gateways.Escape(name) }

func (c caller) dav(method, name, body string, headers ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.limit)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, c.davURL(name), strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.SetBasicAuth(string(c.user), c.keys[c.user])
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := c.http.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	return string(content), cmp.Or(err, statusError(response.StatusCode, content))
}

func (c caller) sftp(work func(*sftp.Client) error) error {
	session, hangUp, err := c.bed.SFTP(c.server, string(c.user), c.keys[c.user], c.limit)
	if err != nil {
		return fmt.Errorf("SFTP is unavailable: %w", err) // SSH does not say why a login fails
	}
	defer hangUp()
	return work(session)
}

// mounted gives work the user's mount point. A mount that hangs is killed.
func (c caller) mounted(work func(top string) error) error {
	m, runs := c.mounts[c.user]
	if !runs {
		return errors.New("the mount is unavailable")
	}
	done := make(chan error, 1)
	go func() { done <- work(m.dir) }()
	select {
	case err := <-done:
		return err
	case <-time.After(c.limit + 15*time.Second): // the kernel repeats a failed read
		c.killMount(c.user)
		<-done
		return context.DeadlineExceeded
	}
}

// download reads a file with the library, as the operator.
func (c *cluster) download(name string) (string, error) {
	if isOdd(name) {
		return s3Protocol.read(c.as(root), name)
	}
	var content bytes.Buffer
	_, err := c.library.Download(c.t.Context(), name, &content, client.DownloadOptions{})
	return content.String(), err
}
