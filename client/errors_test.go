package client_test

import (
	"context"
	"errors"
	"io/fs"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// Errors can be asked about with errors.Is, and only by the code of the whole.
func TestErrors(t *testing.T) {
	for _, test := range []struct {
		code dfs.Code
		is   []error
	}{
		{dfs.NotFound, []error{fs.ErrNotExist, client.ErrNotFound}},
		{dfs.Exists, []error{fs.ErrExist, client.ErrExists}},
		{dfs.Forbidden, []error{fs.ErrPermission, client.ErrForbidden}},
		{dfs.Unauthenticated, []error{fs.ErrPermission}},
		{dfs.Invalid, []error{fs.ErrInvalid, client.ErrInvalid}},
		{dfs.UnknownOutcome, []error{client.ErrUnknownOutcome}},
		{dfs.NoSpace, []error{client.ErrNoSpace}},
	} {
		within := dfs.Errorf(dfs.Conflict, "it changed")
		err := client.Result(dfs.Errorf(test.code, "this failed: %w", within))
		for _, target := range []error{
			fs.ErrNotExist, fs.ErrExist, fs.ErrPermission, fs.ErrInvalid, client.ErrNotFound, client.ErrExists, client.ErrForbidden,
			client.ErrInvalid, client.ErrUnknownOutcome, client.ErrNoSpace, client.ErrConflict, context.DeadlineExceeded,
		} {
			want := false
			for _, is := range test.is {
				want = want || is == target
			}
			if errors.Is(err, target) != want {
				t.Errorf("%s is %v: %t", test.code, target, !want)
			}
		}
		if client.CodeOf(err) != client.Code(test.code) || err.Error() != "this failed: it changed" {
			t.Errorf("%s: %v", client.CodeOf(err), err)
		}
	}
	if client.Result(nil) != nil || client.CodeOf(nil) != "" {
		t.Error("no error is one")
	}
}

func TestErrorsOfCalls(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		f := newFakeCluster(t, 1)
		if _, err := f.client().Stat(t.Context(), "a//b"); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("a path that cannot be: %v", err)
		}
		f.names.Close()
		if _, err := f.client().Stat(t.Context(), "/"); !errors.Is(err, context.DeadlineExceeded) || client.CodeOf(err) != client.ErrUnavailable {
			t.Errorf("nobody answers: %v", err)
		}
		if _, err := client.New(client.Config{}); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("a client of nothing: %v", err)
		}
	})
}
