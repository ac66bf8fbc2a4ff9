package s3client

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

const (
	firstDelay    = 250 * time.Millisecond
	maxDelayRatio = 80 // of the longest delay to the first: 20 seconds
	maxRetryAfter = 5 * time.Minute

	failureAttempts = 8  // for an ordinary failure; about half a minute
	busyAttempts    = 16 // when the store is busy; about three minutes
	// If the store is busy, but another request has succeeded within progressWindow, the limit is maxBusyAttempts.
	progressWindow  = 3 * time.Minute
	maxBusyAttempts = 240
)

// retryer extends the SDK's standard retryer: it also retries status 429, conflicts and truncated transfers, and it
// honours Retry-After. It has no retry quota, because a few seconds of SlowDown would use that up and fail a run of
// hours.
type retryer struct {
	*retry.Standard
	firstDelay  time.Duration
	lastSuccess atomic.Int64 // Unix nanoseconds
}

func newRetryer(delay time.Duration) *retryer {
	standard := retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = maxBusyAttempts // RetryDelay applies the lower limits
		o.RateLimiter = ratelimit.None
		o.Retryables = append(o.Retryables, retry.IsErrorRetryableFunc(func(err error) aws.Ternary {
			return aws.BoolTernary(isBusy(err) || isDamaged(err))
		}))
	})
	return &retryer{Standard: standard, firstDelay: cmp.Or(delay, firstDelay)}
}

// isBusy tells whether the store asks for the request to be repeated later.
func isBusy(err error) bool {
	code := Code(err)
	_, throttled := retry.DefaultThrottleErrorCodes[code]
	conflict := code == "ConditionalRequestConflict" || code == "OperationAborted"
	overloaded := Status(err) == http.StatusTooManyRequests || Status(err) == http.StatusServiceUnavailable
	return throttled || conflict || overloaded
}

// isDamaged tells whether the request or the response was truncated or changed on its way.
func isDamaged(err error) bool {
	if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
		return syntax.Msg == "unexpected EOF"
	}
	code := Code(err)
	requestDamaged := code == "IncompleteBody" || code == "BadDigest" || Status(err) == http.StatusRequestTimeout
	return requestDamaged || errors.Is(err, io.ErrUnexpectedEOF)
}

// GetAttemptToken is part of aws.RetryerV2. It returns a function that the SDK calls with the outcome of an attempt,
// and that records the time of a success.
func (r *retryer) GetAttemptToken(context.Context) (func(error) error, error) {
	return func(err error) error {
		if err == nil {
			r.lastSuccess.Store(time.Now().UnixNano())
		}
		return nil
	}, nil
}

// RetryDelay is part of aws.Retryer. It returns the exponential backoff before the next attempt, or the failure
// itself when the attempts are used up.
func (r *retryer) RetryDelay(attempt int, failure error) (time.Duration, error) {
	limit := failureAttempts
	if isBusy(failure) {
		limit = busyAttempts
		if time.Since(time.Unix(0, r.lastSuccess.Load())) < progressWindow {
			limit = maxBusyAttempts
		}
	}
	if attempt >= limit {
		return 0, failure
	}
	doublings := min(max(attempt-1, 0), 16) // the 16 only bounds the shift
	delay := r.firstDelay * time.Duration(min(1<<doublings, maxDelayRatio))
	jitter := rand.N(delay/2 + 1)
	return max(delay-jitter, retryAfter(failure)), nil
}

// retryAfter returns the delay that a response asks for, in seconds or as a date.
func retryAfter(err error) time.Duration {
	response := responseOf(err)
	if response == nil {
		return 0
	}
	text := response.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return min(time.Duration(seconds)*time.Second, maxRetryAfter)
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(time.Until(at), maxRetryAfter)
	}
	return 0
}

func responseOf(err error) *http.Response {
	if failure, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && failure.Response != nil {
		return failure.Response.Response
	}
	return nil
}

// Status returns the HTTP status of a failed request; 0 when there was no response.
func Status(err error) int {
	if response := responseOf(err); response != nil {
		return response.StatusCode
	}
	return 0
}
