package s3err

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3doc"
)

// Error is an error in the words of S3.
type Error struct {
	Status        int
	Code, Message string
	Details       []Field // elements of the XML
	Headers       []Field
	BucketExists  bool // the bucket is known to exist, so a missing key needs no check for it
}

// Field is a name with a value.
type Field struct{ Name, Value string }

// New returns an error with an HTTP status, and S3's code and message.
func New(status int, code, message string) Error {
	return Error{Status: status, Code: code, Message: message}
}

var (
	ErrAccessDenied        = New(http.StatusForbidden, "AccessDenied", "Access Denied.")
	ErrNoSuchBucket        = New(http.StatusNotFound, "NoSuchBucket", "The specified bucket does not exist.")
	ErrNoSuchKey           = New(http.StatusNotFound, "NoSuchKey", "The specified key does not exist.")
	ErrNoSuchUpload        = New(http.StatusNotFound, "NoSuchUpload", "The specified multipart upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.")
	ErrInvalidBucketName   = New(http.StatusBadRequest, "InvalidBucketName", "The specified bucket is not valid.")
	ErrInvalidURI          = New(http.StatusBadRequest, "InvalidURI", "Couldn't parse the specified URI.")
	ErrMalformedXML        = New(http.StatusBadRequest, "MalformedXML", "The XML you provided was not well-formed or did not validate against our published schema.")
	ErrMethodNotAllowed    = New(http.StatusMethodNotAllowed, "MethodNotAllowed", "The specified method is not allowed against this resource.")
	ErrNotImplemented      = New(http.StatusNotImplemented, "NotImplemented", "A header you provided implies functionality that is not implemented.")
	ErrIncompleteBody      = New(http.StatusBadRequest, "IncompleteBody", "The request body terminated unexpectedly")
	ErrInvalidStorageClass = New(http.StatusBadRequest, "InvalidStorageClass", "The storage class you specified is not valid. DFS-Go has only STANDARD, and no transitions.")
	ErrNotModified         = New(http.StatusNotModified, "NotModified", "Not Modified")
)

// InvalidArgument refuses the value of the header or the parameter with this name.
func InvalidArgument(message, name, value string) Error {
	return New(http.StatusBadRequest, "InvalidArgument", message).With("ArgumentName", name).With("ArgumentValue", value)
}

func InvalidRequest(message string) Error {
	return New(http.StatusBadRequest, "InvalidRequest", message)
}

func InvalidHeader(name string) Error {
	return InvalidRequest("Value for " + name + " header is invalid.")
}

func AccessDenied(message string) Error {
	return New(http.StatusForbidden, "AccessDenied", message)
}

func InvalidAccessKey(id string) Error {
	return New(http.StatusForbidden, "InvalidAccessKeyId", "The AWS Access Key Id you provided does not exist in our records.").With("AWSAccessKeyId", id)
}

func NotImplemented(what string) Error {
	return New(http.StatusNotImplemented, "NotImplemented", what+" is not supported by DFS-Go; docs/connect/s3.md says what to use.")
}

func PreconditionFailed(condition string) Error {
	return New(http.StatusPreconditionFailed, "PreconditionFailed", "At least one of the pre-conditions you specified did not hold.").With("Condition", condition)
}

// With adds an element to the XML.
func (e Error) With(name string, value any) Error {
	e.Details = append(slices.Clip(e.Details), Field{name, fmt.Sprint(value)})
	return e
}

func (e Error) WithHeader(name, value string) Error {
	e.Headers = append(slices.Clip(e.Headers), Field{name, value})
	return e
}

func (e Error) Error() string { return e.Code + ": " + e.Message }

// Is compares the codes.
func (e Error) Is(target error) bool {
	other, ok := target.(Error)
	return ok && other.Code == e.Code
}

var errOfCaller = dfs.Errorf(dfs.Invalid, "the request is refused")

// Unwrap gives every Error the code dfs.Invalid, so that the client library and the log take it for the caller's
// mistake, and not for a failure of the cluster.
func (e Error) Unwrap() error { return errOfCaller }

// codes maps error codes of DFS-Go to those of S3. The message is not translated.
var codes = map[dfs.Code]string{
	dfs.Invalid: "InvalidArgument", dfs.NotEmpty: "BucketNotEmpty", dfs.MethodNotAllowed: "MethodNotAllowed",
	dfs.IsDirectory: "ExistingObjectIsDirectory", dfs.NotDirectory: "ObjectParentIsFile", dfs.IsSymlink: "ObjectParentIsFile",
	dfs.NoSpace: "InsufficientStorage", dfs.OverQuota: "QuotaExceeded", dfs.CrossDevice: "InvalidBucketState",
	dfs.ACLsDisabled: "AccessControlListNotSupported",
}

// From puts any error into the words of S3.
func From(err error) Error {
	if translated, ok := errors.AsType[Error](err); ok {
		return translated
	}
	if rejection, ok := errors.AsType[*s3doc.Rejection](err); ok {
		return fromRejection(rejection)
	}
	code, status := dfs.CodeOf(err), gateway.Status(err)
	switch {
	case code == dfs.NotFound, code == dfs.NoSuchKey:
		return ErrNoSuchKey
	case code == dfs.NoSuchBucket:
		return ErrNoSuchBucket
	case code == dfs.NoSuchVersion:
		return New(http.StatusNotFound, "NoSuchVersion", "The specified version does not exist.")
	case code == dfs.Retained:
		return AccessDenied("Access Denied because object protected by object lock: " + err.Error())
	case code == dfs.Unauthenticated, code == dfs.Forbidden:
		return AccessDenied(err.Error())
	case code == dfs.TooLarge:
		return New(http.StatusBadRequest, "EntityTooLarge", err.Error())
	case status == http.StatusRequestTimeout: // SDKs retry on this code
		return New(http.StatusBadRequest, "RequestTimeout", err.Error())
	case errors.Is(err, dfs.ErrTableFull):
		return New(http.StatusBadRequest, "TooManyBuckets", err.Error())
	case status == http.StatusServiceUnavailable:
		return New(status, "SlowDown", err.Error())
	case codes[code] != "":
		return New(status, codes[code], err.Error())
	case status == http.StatusConflict, status == http.StatusLocked:
		return New(http.StatusConflict, "OperationAborted", err.Error())
	}
	return New(http.StatusInternalServerError, "InternalError", err.Error())
}

func fromRejection(rejection *s3doc.Rejection) Error {
	switch rejection.Code {
	case s3doc.Malformed:
		return ErrMalformedXML.With("additionalMessage", rejection.Message)
	case s3doc.NotImplemented:
		return NotImplemented(rejection.Message)
	case s3doc.NoTransitions:
		return ErrInvalidStorageClass
	}
	e := New(http.StatusBadRequest, rejection.Code, rejection.Message)
	for _, detail := range rejection.Details {
		e = e.With(detail[0], detail[1])
	}
	return e
}
