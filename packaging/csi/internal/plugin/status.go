package plugin

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
)

// clientCodes maps the errors of the cluster's client to gRPC codes. It lacks ErrNotFound and ErrExists: in CSI,
// NOT_FOUND and ALREADY_EXISTS are about the volume, and only the code that made a request knows whether they apply.
var clientCodes = map[client.Code]codes.Code{
	client.ErrUnavailable:     codes.Unavailable,
	client.ErrTimeout:         codes.Unavailable,
	client.ErrUnknownOutcome:  codes.Unavailable,
	client.ErrOverLimit:       codes.Unavailable,
	client.ErrLocked:          codes.Aborted,
	client.ErrConflict:        codes.Aborted,
	client.ErrInvalid:         codes.InvalidArgument,
	client.ErrForbidden:       codes.PermissionDenied,
	client.ErrUnauthenticated: codes.Unauthenticated,
	client.ErrOverQuota:       codes.ResourceExhausted,
	client.ErrNoSpace:         codes.ResourceExhausted,
	client.ErrTooLarge:        codes.ResourceExhausted,
}

// Status converts an error to the gRPC status that the CSI caller gets. It returns OK for nil.
func Status(err error) *status.Status {
	if s, ok := status.FromError(err); ok {
		return s
	}
	if code, ok := clientCodes[client.CodeOf(err)]; ok {
		return status.New(code, err.Error())
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err)
	}
	return status.New(codes.Internal, err.Error())
}

// Transient tells whether Kubernetes takes an error to mean "perhaps still in progress", and so repeats the call.
func Transient(err error) bool {
	code := Status(err).Code()
	return code == codes.Unavailable || code == codes.Aborted || code == codes.Canceled || code == codes.DeadlineExceeded
}

// Invalid returns an INVALID_ARGUMENT.
func Invalid(format string, args ...any) error {
	return status.Errorf(codes.InvalidArgument, format, args...)
}

// Required refuses a field of a request that is empty.
func Required(field, value string) error {
	if value == "" {
		return Invalid("%s is missing", field)
	}
	return nil
}
