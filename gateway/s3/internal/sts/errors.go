package sts

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Error is an error in the words of STS.
type Error struct {
	Status        int
	Code, Message string
	cause         error // its dfs.Code tells the log whether the caller or the cluster is at fault
}

func (e *Error) Error() string { return e.Code + ": " + e.Message }
func (e *Error) Unwrap() error { return e.cause }

var errOfCaller = dfs.Errorf(dfs.Invalid, "the request is refused")

func newError(status int, code, format string, args ...any) *Error {
	return &Error{status, code, fmt.Sprintf(format, args...), errOfCaller}
}

func invalid(format string, args ...any) *Error {
	return newError(http.StatusBadRequest, "ValidationError", format, args...)
}

// ErrUnsigned refuses a request that needs a signature.
var ErrUnsigned = newError(http.StatusForbidden, "MissingAuthenticationToken", "This action needs a request that is signed with Signature Version 4, for the service sts.")

// errorKind is the HTTP status and the error code of an Error.
type errorKind struct {
	status int
	code   string
}

// kindByS3Code translates the S3 error codes that package signature returns. Any other code becomes
// IncompleteSignature.
var kindByS3Code = map[string]errorKind{
	"InvalidAccessKeyId":    {http.StatusForbidden, "InvalidClientTokenId"},
	"InvalidToken":          {http.StatusForbidden, "InvalidClientTokenId"},
	"ExpiredToken":          {http.StatusForbidden, "ExpiredToken"},
	"SignatureDoesNotMatch": {http.StatusForbidden, "SignatureDoesNotMatch"},
	"AccessDenied":          {http.StatusForbidden, "AccessDenied"},
	"RequestTimeTooSkewed":  {http.StatusBadRequest, "RequestExpired"},
}

// kindByClusterCode translates the rejections of the NameNodes.
var kindByClusterCode = map[dfs.Code]errorKind{
	dfs.Invalid:         {http.StatusBadRequest, "ValidationError"},
	dfs.TooLarge:        {http.StatusBadRequest, "ValidationError"},
	dfs.Unauthenticated: {http.StatusForbidden, "InvalidClientTokenId"},
	dfs.Forbidden:       {http.StatusForbidden, "AccessDenied"},
	dfs.OverQuota:       {http.StatusBadRequest, "Throttling"},
	dfs.TooLate:         {http.StatusBadRequest, "ExpiredTokenException"},
	dfs.Unreachable:     {http.StatusBadRequest, "IDPCommunicationError"},
	dfs.Conflict:        {http.StatusNotImplemented, "NotImplemented"}, // the cluster is not secured
}

// From puts any error of an action into the words of STS.
func From(action Action, err error) *Error {
	if converted, ok := errors.AsType[*Error](err); ok {
		return converted
	}
	if rejection, ok := errors.AsType[s3err.Error](err); ok {
		kind, known := kindByS3Code[rejection.Code]
		if !known {
			kind = errorKind{http.StatusBadRequest, "IncompleteSignature"}
		}
		return newError(kind.status, kind.code, "%s", rejection.Message)
	}
	code := dfs.CodeOf(err)
	kind, known := kindByClusterCode[code]
	switch {
	case code == dfs.Unauthenticated && action == AssumeRoleWithWebIdentity:
		kind = errorKind{http.StatusBadRequest, "InvalidIdentityToken"}
	case known: // keep the kind from the table
	case gateway.Status(err) == http.StatusServiceUnavailable:
		kind = errorKind{http.StatusServiceUnavailable, "ServiceUnavailable"}
	default:
		kind = errorKind{http.StatusInternalServerError, "InternalFailure"}
	}
	return &Error{kind.status, kind.code, dfs.MessageOf(err), err}
}
