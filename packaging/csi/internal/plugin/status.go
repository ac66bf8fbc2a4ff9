package plugin

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/dfs-go/dfs-go/client"
)

// clientCodes lacks ErrNotFound and ErrExists: only the caller knows whether they are about the volume.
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

// Status returns an error as a caller is to see it.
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

// Transient tells whether the caller takes an error for "perhaps in progress", and so repeats the call.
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
