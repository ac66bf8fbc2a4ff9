package s3

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"path"
	"strings"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/backend"
	"github.com/versity/versitygw/s3api/utils"
	"github.com/versity/versitygw/s3err"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maxKey is S3's bound, in bytes.
const maxKey = 1024

// store is the library's backend. What it lacks is answered with NotImplemented.
type store struct{ backend.BackendUnsupported }

type callKey struct{}

// call is one request, as the backend sees it.
type call struct {
	*gateway.Exchange
	face  *Face
	inner *fasthttp.RequestCtx
	body  io.Reader              // as the library gets it
	send  func(status int) error // the content of an object, when the library has made the headers

	reserved bool  // memory for a copy
	refused  error // by the library

	// Set by enter.
	user        gateway.User
	bucket, dir string // its name and its path
}

func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

// address returns what the URL names.
func (c *call) address() (bucket, key string) {
	rest := strings.TrimPrefix(c.Request.URL.Path, "/")
	if bucket, _, ok := strings.Cut(c.Request.Host, "."+c.face.config.Domain); ok && c.face.config.Domain != "" {
		return bucket, rest
	}
	bucket, key, _ = strings.Cut(rest, "/")
	return bucket, key
}

// account is zero for a request without a signature. It is proved once the library asks the
// backend for anything but CORS.
func (c *call) account() auth.Account {
	account, _ := c.inner.UserValue(string(utils.ContextKeyAccount)).(auth.Account)
	return account
}

func (c *call) owner() string { return cmp.Or(c.account().Access, string(dfs.Anonymous)) }

// in does something in a bucket as the caller, and puts its error into the words of S3. That the
// bucket exists is asked only when something was not found.
func in[T any](ctx context.Context, bucket string, do func(*call) (T, error)) (out T, err error) {
	c := callOf(ctx)
	if err = c.enter(bucket, c.account().Secret); err == nil {
		out, err = do(c)
	}
	if err == nil {
		return out, nil
	}
	if code := refusal(err).BaseError().Code; code == "NoSuchKey" || code == "NoSuchUpload" {
		_, lacking := c.statBucket(bucket)
		err = cmp.Or(lacking, err)
	}
	if _, plain := errors.AsType[s3err.S3Error](err); !plain {
		c.Err = err
	}
	return *new(T), refusal(err)
}

// enter has the call act in a bucket with a key that was proved, or with none.
func (c *call) enter(bucket, key string) (err error) {
	c.user, c.bucket, c.dir = c.face.gate.Anonymous, bucket, path.Join(c.face.root.String(), bucket)
	if key != "" {
		c.user, err = c.face.gate.Login(c.Context, c.face.gate.KeyForm(key, 0)) // an old form trusts an old CA
	}
	if err == nil {
		c.Admit(c.user)
	}
	return err
}

// change is in for what has no result.
func change(ctx context.Context, bucket string, do func(*call) error) error {
	_, err := in(ctx, bucket, func(c *call) (any, error) { return nil, do(c) })
	return err
}

func (c *call) statBucket(bucket string) (client.Entry, error) {
	entry, err := c.user.Stat(c.Context, path.Join(c.face.root.String(), bucket))
	if missing(err) || err == nil && !entry.IsDir() {
		err = s3err.GetBucketErr(s3err.ErrNoSuchBucket, bucket)
	}
	return entry, err
}

func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory) || errors.Is(err, client.ErrIsSymlink)
}

// isMarker tells whether a key stands for a directory.
func isMarker(key string) bool { return strings.HasSuffix(key, "/") }

// checkKey refuses a key that cannot be a path.
func checkKey(key string) error {
	if len(key) > maxKey {
		return s3err.GetKeyTooLongErr(int64(len(key)), maxKey)
	}
	if strings.HasPrefix(key+"/", dfs.MultipartDir+"/") {
		return problem(http.StatusBadRequest, "InvalidArgument", "The directory "+dfs.MultipartDir+" of a bucket holds multipart uploads; choose another key.")
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(key, "/"), "/") {
		if err := dfs.CheckName(name); err != nil {
			return problem(http.StatusBadRequest, "InvalidArgument", "A key is a path here, and this one cannot be: "+err.Error()+".")
		}
	}
	return nil
}

// pathOf returns where an object lies. Each has one version, which S3 calls null.
func (c *call) pathOf(key, version string) (string, error) {
	if version != "" && version != "null" {
		return "", s3err.GetInvalidArgumentErr(s3err.InvalidArgVersionId, version)
	}
	return c.dir + "/" + key, checkKey(key)
}

// anchor says that the bucket must exist. A key that is too deep for it is too deep for a path.
func anchor(key string) uint8 { return uint8(1 + strings.Count(strings.TrimSuffix(key, "/"), "/")) }

var errNoSuchKey = s3err.GetAPIError(s3err.ErrNoSuchKey)

func problem(status int, code, sentence string) s3err.APIError {
	return s3err.APIError{Code: code, Description: sentence, HTTPStatusCode: status}
}

func notImplemented(what string) error {
	return problem(http.StatusNotImplemented, "NotImplemented", what+" is not supported by DFS-Go; docs/connect/s3.md says what to use.")
}

// incomplete names the error of a body that was cut off.
func incomplete(err error) error {
	if dfs.CodeOf(err) != dfs.Invalid {
		return err
	}
	return dfs.Errorf(dfs.Invalid, "%w", problem(http.StatusBadRequest, "IncompleteBody", err.Error()))
}

// codes are S3's names for ours. The sentence stays ours.
var codes = map[dfs.Code]string{
	dfs.Invalid: "InvalidArgument", dfs.Exists: "OperationAborted", dfs.Conflict: "OperationAborted", dfs.NotEmpty: "BucketNotEmpty",
	dfs.IsDirectory: "ExistingObjectIsDirectory", dfs.NotDirectory: "ObjectParentIsFile", dfs.IsSymlink: "ObjectParentIsFile",
	dfs.NoSpace: "InsufficientStorage", dfs.OverQuota: "QuotaExceeded",
}

func refusal(err error) s3err.S3Error {
	if plain, ok := errors.AsType[s3err.S3Error](err); ok {
		return plain
	}
	code, status := dfs.CodeOf(err), gateway.Status(err)
	switch {
	case code == dfs.NotFound:
		return errNoSuchKey
	case code == dfs.Unauthenticated, code == dfs.Forbidden:
		return problem(http.StatusForbidden, "AccessDenied", err.Error())
	case code == dfs.TooLarge:
		return problem(http.StatusBadRequest, "EntityTooLarge", err.Error())
	case status == http.StatusServiceUnavailable:
		return problem(status, "SlowDown", err.Error())
	}
	return problem(status, cmp.Or(codes[code], "InternalError"), err.Error())
}

// denied is for a change that makes what is missing. If it finds nothing, the caller may not see
// the place, or the bucket is gone.
func (c *call) denied(err error) error {
	if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	_, lacking := c.statBucket(c.bucket)
	return cmp.Or(lacking, dfs.Errorf(dfs.Forbidden, "%w", err))
}

// retry does something again when another writer came between its look and its change.
func retry(do func() error) (err error) {
	for range 32 {
		if err = do(); !errors.Is(err, client.ErrConflict) {
			break
		}
	}
	return err
}

// some returns nil for the zero value, which the XML then leaves out.
func some[T comparable](value T) *T {
	if value == *new(T) {
		return nil
	}
	return &value
}
