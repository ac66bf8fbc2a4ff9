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
	cause         error // tells the log whose fault it is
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

type name struct {
	status int
	code   string
}

// ofSignatures are the names of STS for what package signature says in those of S3. Any other
// rejection of a signature is IncompleteSignature.
var ofSignatures = map[string]name{
	"InvalidAccessKeyId":    {http.StatusForbidden, "InvalidClientTokenId"},
	"InvalidToken":          {http.StatusForbidden, "InvalidClientTokenId"},
	"ExpiredToken":          {http.StatusForbidden, "ExpiredToken"},
	"SignatureDoesNotMatch": {http.StatusForbidden, "SignatureDoesNotMatch"},
	"AccessDenied":          {http.StatusForbidden, "AccessDenied"},
	"RequestTimeTooSkewed":  {http.StatusBadRequest, "RequestExpired"},
}

// ofCluster are the names of STS for the rejections of the NameNodes.
var ofCluster = map[dfs.Code]name{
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
	if plain, ok := errors.AsType[*Error](err); ok {
		return plain
	}
	if rejection, ok := errors.AsType[s3err.Error](err); ok {
		n, known := ofSignatures[rejection.Code]
		if !known {
			n = name{http.StatusBadRequest, "IncompleteSignature"}
		}
		return newError(n.status, n.code, "%s", rejection.Message)
	}
	code := dfs.CodeOf(err)
	n, known := ofCluster[code]
	switch {
	case code == dfs.Unauthenticated && action == AssumeRoleWithWebIdentity:
		n = name{http.StatusBadRequest, "InvalidIdentityToken"}
	case known:
	case gateway.Status(err) == http.StatusServiceUnavailable:
		n = name{http.StatusServiceUnavailable, "ServiceUnavailable"}
	default:
		n = name{http.StatusInternalServerError, "InternalFailure"}
	}
	return &Error{n.status, n.code, dfs.MessageOf(err), err}
}
