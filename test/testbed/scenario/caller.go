package scenario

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
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pkg/sftp"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// caller is a user for the time of one operation. Its errors match fs.ErrNotExist and
// fs.ErrPermission where the protocol says so.
type caller struct {
	*cluster
	user     user
	server   string        // whose gateways it uses
	gateways Gateways      // of that server
	limit    time.Duration // after which it gives up

	credential *gateways.Answer // the temporary one that signs its S3 requests; nil for the key
}

// transientText matches errors that a cluster without faults may give on a slow machine.
var transientText = regexp.MustCompile(`(?i)unavailable|unreachable|not_leader|unknown_outcome|time(d )?out|deadline|status 503|input/output error|connection lost|leader|DataNodes?\b`)

func isRejection(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrNotExist)
}

// execute runs a command, and kills it after the limit.
func execute(command Command, input string, limit time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	stdout, stderr, err := command(ctx, input)
	said := strings.TrimSpace(stderr)
	verdict := said[max(0, strings.LastIndex(said, "dfs: ")):] // retries come before it
	switch {
	case err == nil:
		return stdout, nil
	case ctx.Err() != nil:
		err = context.DeadlineExceeded
	case strings.Contains(verdict, "forbidden"):
		err = fs.ErrPermission
	case strings.Contains(verdict, "not_found"):
		err = fs.ErrNotExist
	}
	return stdout, fmt.Errorf("%w: %s", err, said[max(0, len(said)-700):])
}

func (c caller) dfs(input string, args ...string) (string, error) {
	flags := []string{"--verbose", "--no-glob", "--timeout", (c.limit / 2).String()}
	return execute(c.bed.Command(c.keys[c.user], append(flags, args...)...), input, c.limit)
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

// signer sends S3 requests with the user's key.
func (c caller) signer() *gateways.S3 {
	return gateways.NewS3("https://"+c.gateways.S3, string(c.user), c.keys[c.user]).Over(c.http)
}

func (c caller) s3(method, target, body string, headers ...string) (gateways.Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.limit)
	defer cancel()
	sum := md5.Sum([]byte(body))
	headers = append(headers, "Content-Md5", base64.StdEncoding.EncodeToString(sum[:]))
	signer := c.signer()
	if c.credential != nil {
		signer = signer.Using(*c.credential)
		c.record("%s signs %s %s with the temporary credential %s", c.user, method, target, signer.Name)
	}
	response := signer.Do(ctx, method, target, []byte(body), headers...)
	if response.Status == http.StatusOK && method != http.MethodGet && response.Field("Code") != "" {
		return response, statusError(http.StatusServiceUnavailable, response.Body) // S3 may fail after its header
	}
	return response, cmp.Or(response.Err, statusError(response.Status, response.Body))
}

func (c caller) davURL(name string) string {
	return "https://" + c.gateways.WebDAV + gateways.Escape(name)
}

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
	ctx, cancel := context.WithTimeout(context.Background(), c.limit)
	defer cancel()
	conn, err := c.bed.Dial(ctx, c.gateways.SFTP)
	if err != nil {
		return fmt.Errorf("SFTP is unavailable: %w", err)
	}
	// Calls that overlap would wait for a mutex, which stops a virtual clock.
	session, hangUp, err := gateways.SFTP(conn, string(c.user), c.keys[c.user], c.limit, sftp.UseConcurrentReads(false))
	if err != nil {
		return fmt.Errorf("SFTP is unavailable: %w", err) // SSH does not say why a login fails
	}
	defer hangUp()
	return work(session)
}

// mounted gives work the user's mount. A mount that hangs is killed.
func (c caller) mounted(work func(FileSystem) error) error {
	m, runs := c.mounts[c.user]
	if !runs {
		return errors.New("the mount is unavailable")
	}
	done := make(chan error, 1)
	go func() { done <- work(m.FileSystem) }()
	select {
	case err := <-done:
		return err
	case <-time.After(c.limit + 5*c.MountTimeout): // the kernel repeats a failed read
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
