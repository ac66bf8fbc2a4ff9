package dfs

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Code says what kind of failure an error is. Codes cross the network and lie
// in the Raft log: they are only ever added, never renamed or reused.
type Code string

// The codes. The comment says what the caller should do.
const (
	Invalid          Code = "invalid"            // fix the request; do not retry
	Unauthenticated  Code = "unauthenticated"    // say who you are
	Forbidden        Code = "forbidden"          // ask for the right
	NotFound         Code = "not_found"          // there is no such thing
	Exists           Code = "exists"             // choose another name, or overwrite
	NotEmpty         Code = "not_empty"          // delete recursively, or empty it first
	IsDirectory      Code = "is_directory"       // a file was meant
	NotDirectory     Code = "not_directory"      // a directory was meant
	Conflict         Code = "conflict"           // it changed meanwhile; look again, then decide
	IsSymlink        Code = "is_symlink"         // NameNodes follow no link; read it, and ask for where it leads
	Locked           Code = "locked"             // wait for whoever holds the lock
	Fenced           Code = "fenced"             // the exclusive session or its generation has ended; mount again
	OverQuota        Code = "over_quota"         // delete something, or ask for more
	ACLsDisabled     Code = "acls_disabled"      // use a policy, or change the ownership of the bucket
	TooLate          Code = "too_late"           // those events are forgotten; list the directory, and watch from now
	CrossDevice      Code = "cross_device"       // that cannot be one step there; copy or delete file by file
	Retained         Code = "retained"           // object lock protects it; wait for its retention to end, or lift its hold
	NoSuchBucket     Code = "no_such_bucket"     // of a request by key: the directory is missing
	NoSuchKey        Code = "no_such_key"        // likewise: the object is missing, or deleted
	NoSuchVersion    Code = "no_such_version"    // likewise: that version is missing
	WrongCluster     Code = "wrong_cluster"      // the addresses belong to two clusters
	TooLarge         Code = "too_large"          // send less at once
	NoSpace          Code = "no_space"           // delete something or add a DataNode
	OverLimit        Code = "over_limit"         // retry later
	NotLeader        Code = "not_leader"         // retry at the leader
	Unavailable      Code = "unavailable"        // retry with back-off and the same request ID
	Unreachable      Code = "unreachable"        // others do not reach you at the address that you give: correct it
	Timeout          Code = "timeout"            // retry with back-off and the same request ID
	UnknownOutcome   Code = "unknown_outcome"    // it may have happened; retry with the same request ID
	Corrupt          Code = "corrupt"            // a replica is damaged; try another
	MethodNotAllowed Code = "method_not_allowed" // the route exists, the method does not
	Internal         Code = "internal"           // a bug or a broken machine; see the log
)

// Error is a failure with a code and a sentence for the person who caused it.
// Programs go by the code, the reason and the details, and never by the sentence.
// Cause, when set, is for errors.Is and errors.As; it is neither printed nor sent.
type Error struct {
	Code    Code
	Reason  Reason       // refines the code, for programs; "" for none
	Quota   *QuotaExcess // details of an OverQuota; nil if the message says more than they do
	Message string
	Cause   error
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Errorf makes an Error. An argument formatted with %w becomes its cause and part of its message. A trailing ":
// context canceled" or ": context deadline exceeded" is cut from the message, because the text before it says the
// same in words that an operator understands.
//
// The Error inherits the reason of a wrapped Error with the same code. Any other NotFound gets the reason Absent.
func Errorf(code Code, format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	message := err.Error()
	cause := errors.Unwrap(err)
	if cause == context.Canceled || cause == context.DeadlineExceeded {
		message = strings.TrimSuffix(message, ": "+cause.Error())
	}
	e := &Error{Code: code, Message: message, Cause: cause}
	if inner, ok := errors.AsType[*Error](err); ok && inner.Code == code {
		e.Reason = inner.Reason
	} else if code == NotFound {
		e.Reason = Absent
	}
	return e
}

// ErrorOf returns a new Error with the parts of err that may be sent to a caller: all but the cause.
func ErrorOf(err error) *Error {
	public := &Error{Code: CodeOf(err), Message: MessageOf(err)}
	if e, ok := errors.AsType[*Error](err); ok {
		public.Reason, public.Quota = e.Reason, e.Quota
	}
	return public
}

// NotVisible returns the NotFound for a path that a key may not see, whether or not the path exists. Unlike the
// NotFound of Errorf, it does not have the reason Absent.
func NotVisible(format string, args ...any) error {
	return &Error{Code: NotFound, Message: fmt.Sprintf(format, args...)}
}

// Private wraps err so that messages show publicText, which may be empty, in place of err's own text. It is for
// responses of other hosts and for errors in reaching them: a caller must not be able to probe the network through
// this daemon. DetailOf returns the full text, for the log.
func Private(err error, publicText string) error { return &private{publicText, err} }

type private struct {
	publicText string
	cause      error
}

// Error returns the public text.
func (p *private) Error() string { return p.publicText }

// Unwrap returns the cause.
func (p *private) Unwrap() error { return p.cause }

// DetailOf returns the text of err for the log. Each cause that Private has hidden follows in parentheses.
func DetailOf(err error) string {
	if err == nil {
		return ""
	}
	detail := err.Error()
	var wrapper *private
	for inner := err; errors.As(inner, &wrapper); inner = wrapper.cause {
		detail += " (" + wrapper.cause.Error() + ")"
	}
	return detail
}

// CodeOf tells the code of err: that of the first Error in its chain, Timeout
// for an expired deadline, Internal for anything else, "" for nil.
func CodeOf(err error) Code {
	if err == nil {
		return ""
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return Timeout
	}
	return Internal
}

// MessageOf returns the sentence meant for the caller. Causes of internal
// errors stay in the log.
func MessageOf(err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Message
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "the request ran out of time"
	}
	return "internal error; the log of the server has the details under this request's ID"
}

// Hidden tells whether err may mean that the caller is not allowed to read a path. That includes NotFound, because a
// NameNode gives a caller with a key the same error for an unreadable path as for a missing one.
func Hidden(err error) bool {
	code := CodeOf(err)
	return code == NotFound || code == Unauthenticated || code == Forbidden
}

// Unanswered tells whether an error means that no daemon could respond.
func Unanswered(err error) bool {
	switch CodeOf(err) {
	case Unavailable, Timeout, NotLeader:
		return true
	}
	return false
}
