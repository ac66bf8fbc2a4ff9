package s3

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// apiError is an error in the words of S3.
type apiError struct {
	status        int
	code, message string
	details       []field // elements of the XML
	headers       []field
	bucketExists  bool // that is known, so explain need not ask
}

type field struct{ name, value string }

func problem(status int, code, message string) apiError {
	return apiError{status: status, code: code, message: message}
}

var (
	errAccessDenied      = problem(http.StatusForbidden, "AccessDenied", "Access Denied.")
	errNoSuchBucket      = problem(http.StatusNotFound, "NoSuchBucket", "The specified bucket does not exist.")
	errNoSuchKey         = problem(http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	errNoSuchUpload      = problem(http.StatusNotFound, "NoSuchUpload", "The specified multipart upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.")
	errInvalidBucketName = problem(http.StatusBadRequest, "InvalidBucketName", "The specified bucket is not valid.")
	errInvalidURI        = problem(http.StatusBadRequest, "InvalidURI", "Couldn't parse the specified URI.")
	errMalformedXML      = problem(http.StatusBadRequest, "MalformedXML", "The XML you provided was not well-formed or did not validate against our published schema.")
	errMethodNotAllowed  = problem(http.StatusMethodNotAllowed, "MethodNotAllowed", "The specified method is not allowed against this resource.")
	errNotImplemented    = problem(http.StatusNotImplemented, "NotImplemented", "A header you provided implies functionality that is not implemented.")
	errNotModified       = problem(http.StatusNotModified, "NotModified", "Not Modified")
)

func invalidArgument(message, name, value string) apiError {
	return problem(http.StatusBadRequest, "InvalidArgument", message).with("ArgumentName", name).with("ArgumentValue", value)
}

func invalidRequest(message string) apiError {
	return problem(http.StatusBadRequest, "InvalidRequest", message)
}

func invalidHeader(name string) apiError {
	return invalidRequest("Value for " + name + " header is invalid.")
}

func accessDenied(message string) apiError {
	return problem(http.StatusForbidden, "AccessDenied", message)
}

func notImplemented(what string) apiError {
	return problem(http.StatusNotImplemented, "NotImplemented", what+" is not supported by DFS-Go; docs/connect/s3.md says what to use.")
}

func preconditionFailed(condition string) apiError {
	return problem(http.StatusPreconditionFailed, "PreconditionFailed", "At least one of the pre-conditions you specified did not hold.").with("Condition", condition)
}

// with adds an element to the XML.
func (e apiError) with(name string, value any) apiError {
	e.details = append(slices.Clip(e.details), field{name, fmt.Sprint(value)})
	return e
}

func (e apiError) withHeader(name, value string) apiError {
	e.headers = append(slices.Clip(e.headers), field{name, value})
	return e
}

func (e apiError) Error() string { return e.code + ": " + e.message }

// Is compares the codes.
func (e apiError) Is(target error) bool {
	other, ok := target.(apiError)
	return ok && other.code == e.code
}

var errOfCaller = dfs.Errorf(dfs.Invalid, "the request is refused")

// Unwrap tells the client library and the log that this is no failure of ours.
func (e apiError) Unwrap() error { return errOfCaller }

func (e apiError) body(requestID string) []byte {
	w := append(make(xmlWriter, 0, 512), xmlHeader+"<Error>"...)
	w.text("Code", e.code)
	w.text("Message", e.message)
	for _, detail := range e.details {
		w.optional(detail.name, detail.value)
	}
	w.text("RequestId", requestID)
	w.text("HostId", requestID)
	return append(w, "</Error>"...)
}

// codes are S3's names for ours. The message stays ours.
var codes = map[dfs.Code]string{
	dfs.Invalid: "InvalidArgument", dfs.Exists: "OperationAborted", dfs.Conflict: "OperationAborted", dfs.NotEmpty: "BucketNotEmpty",
	dfs.IsDirectory: "ExistingObjectIsDirectory", dfs.NotDirectory: "ObjectParentIsFile", dfs.IsSymlink: "ObjectParentIsFile",
	dfs.NoSpace: "InsufficientStorage", dfs.OverQuota: "QuotaExceeded", dfs.CrossDevice: "InvalidBucketState",
	dfs.ACLsDisabled: "AccessControlListNotSupported",
}

// refusal puts any error into the words of S3.
func refusal(err error) apiError {
	if plain, ok := errors.AsType[apiError](err); ok {
		return plain
	}
	code, status := dfs.CodeOf(err), gateway.Status(err)
	switch {
	case code == dfs.NotFound, code == dfs.NoSuchKey:
		return errNoSuchKey
	case code == dfs.NoSuchBucket:
		return errNoSuchBucket
	case code == dfs.NoSuchVersion:
		return problem(http.StatusNotFound, "NoSuchVersion", "The specified version does not exist.")
	case code == dfs.Retained:
		return accessDenied("Access Denied because object protected by object lock: " + err.Error())
	case code == dfs.Unauthenticated, code == dfs.Forbidden:
		return accessDenied(err.Error())
	case code == dfs.TooLarge:
		return problem(http.StatusBadRequest, "EntityTooLarge", err.Error())
	case status == http.StatusServiceUnavailable:
		return problem(status, "SlowDown", err.Error())
	}
	return problem(status, cmp.Or(codes[code], "InternalError"), err.Error())
}
