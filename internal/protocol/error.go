package protocol

import (
	"encoding/json"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ErrorBody is a failure on the wire.
type ErrorBody struct {
	Code    dfs.Code         `json:"code"`
	Message string           `json:"message"`
	Reason  dfs.Reason       `json:"reason,omitempty"`
	Quota   *dfs.QuotaExcess `json:"quota,omitempty"`
}

// ErrorReply is the body of every response that is not 2xx.
type ErrorReply struct {
	Error ErrorBody `json:"error"`
}

// statuses maps error codes to HTTP statuses. Several codes share a status, so a client takes the code from the
// body. Only for a response without a code, such as a proxy's, does it use the first row with that status.
var statuses = []struct {
	code   dfs.Code
	status int
}{
	{dfs.Invalid, http.StatusBadRequest},
	{dfs.Unauthenticated, http.StatusUnauthorized},
	{dfs.Forbidden, http.StatusForbidden},
	{dfs.NotFound, http.StatusNotFound},
	{dfs.MethodNotAllowed, http.StatusMethodNotAllowed},
	{dfs.Exists, http.StatusConflict},
	{dfs.NotEmpty, http.StatusConflict},
	{dfs.IsDirectory, http.StatusConflict},
	{dfs.NotDirectory, http.StatusConflict},
	{dfs.Conflict, http.StatusPreconditionFailed},
	{dfs.Fenced, http.StatusPreconditionFailed},
	{dfs.WrongCluster, http.StatusMisdirectedRequest},
	{dfs.TooLarge, http.StatusRequestEntityTooLarge},
	{dfs.OverLimit, http.StatusTooManyRequests},
	{dfs.NoSpace, http.StatusInsufficientStorage},
	{dfs.OverQuota, http.StatusInsufficientStorage},
	{dfs.IsSymlink, http.StatusConflict},
	{dfs.Locked, http.StatusLocked},
	{dfs.CrossDevice, http.StatusConflict},
	{dfs.Retained, http.StatusForbidden},
	{dfs.NoSuchBucket, http.StatusNotFound},
	{dfs.NoSuchKey, http.StatusNotFound},
	{dfs.NoSuchVersion, http.StatusNotFound},
	{dfs.ACLsDisabled, http.StatusBadRequest},
	{dfs.TooLate, http.StatusGone},
	{dfs.Unavailable, http.StatusServiceUnavailable},
	{dfs.Unreachable, http.StatusServiceUnavailable},
	{dfs.NotLeader, http.StatusServiceUnavailable}, // 307 when the leader is known
	{dfs.UnknownOutcome, http.StatusServiceUnavailable},
	{dfs.Timeout, http.StatusGatewayTimeout},
	{dfs.Internal, http.StatusInternalServerError},
	{dfs.Corrupt, http.StatusInternalServerError},
}

// StatusOf returns the HTTP status of a code.
func StatusOf(code dfs.Code) int {
	for _, row := range statuses {
		if row.code == code {
			return row.status
		}
	}
	return http.StatusInternalServerError
}

// StatusText returns a status with its standard text, like "404 Not Found". Unlike http.Response.Status, it has no
// text that the server has chosen.
func StatusText(status int) string {
	return strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status))
}

func codeOfStatus(status int) dfs.Code {
	for _, row := range statuses {
		if row.status == status {
			return row.code
		}
	}
	if status >= 400 && status < 500 {
		return dfs.Invalid
	}
	return dfs.Internal
}

// BodyOf returns the wire form of an error. Its message is escaped, so that it is safe to print.
func BodyOf(err error) ErrorBody {
	e := dfs.ErrorOf(err)
	return ErrorBody{Code: e.Code, Message: dfs.Printable(e.Message), Reason: e.Reason, Quota: e.Quota}
}

const (
	maxShownMessage = 1 << 10 // bytes of a message from another process
	maxCodeLength   = 64
)

// Err turns a body back into the error it was made of. The sender is not trusted, so the message is cut to
// maxShownMessage bytes and escaped to one printable line.
func (b ErrorBody) Err() error {
	message := shownMessage(b.Message)
	if !isWord(string(b.Code), maxCodeLength) {
		return &dfs.Error{Code: dfs.Internal, Message: message}
	}
	e := &dfs.Error{Code: b.Code, Message: message}
	if isWord(string(b.Reason), dfs.MaxReasonLength) {
		e.Reason = b.Reason
	}
	if q := b.Quota; q != nil && len(q.Dir) <= dfs.MaxPathLength && isWord(q.Unit, maxCodeLength) {
		e.Quota = q
	}
	return e
}

// shownMessage escapes a message, and cuts it to maxShownMessage bytes and an ellipsis.
func shownMessage(text string) string {
	const ellipsis = " ..."
	// Escaping never shortens a text, so do not spend time on a tail that will be cut anyway.
	beginning := text[:min(len(text), 2*maxShownMessage)]
	// Set an existing ellipsis aside, so that a message that another daemon has cut is not cut again.
	message, cut := strings.CutSuffix(dfs.Printable(beginning), ellipsis)
	if len(message) > maxShownMessage {
		message = strings.ToValidUTF8(message[:maxShownMessage], "")
		cut = true
	}
	if cut {
		message += ellipsis
	}
	return message
}

// isWord tells whether text is short enough, and safe to print as it is.
func isWord(text string, limit int) bool { return len(text) <= limit && dfs.Printable(text) == text }

// WriteError answers a request with err. The caller sets the headers Location and Retry-After first, if they apply.
// With a Location, dfs.NotLeader becomes a redirect.
func WriteError(w http.ResponseWriter, err error) {
	body := BodyOf(err)
	status := StatusOf(body.Code)
	if body.Code == dfs.NotLeader && w.Header().Get("Location") != "" {
		status = http.StatusTemporaryRedirect
	}
	WriteJSON(w, status, ErrorReply{body})
}

// Signer is an http.ResponseWriter that is shown the whole response before WriteJSON sends it.
type Signer interface {
	Sign(status int, body []byte)
}

// WriteJSON sends body as the response. Characters that could control a terminal are written as JSON escapes, which
// does not change their meaning.
func WriteJSON(w http.ResponseWriter, status int, body any) {
	encoded, err := json.Marshal(body)
	if err != nil {
		status = http.StatusInternalServerError
		encoded = []byte(`{"error":{"code":"internal","message":"the response could not be encoded"}}`)
	}
	encoded = append(dfs.PrintableJSON(encoded), '\n')
	if signer, ok := w.(Signer); ok {
		signer.Sign(status, encoded)
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(encoded)))
	w.WriteHeader(status)
	_, _ = w.Write(encoded) // the caller is gone when this fails
}

const maxErrorBody = 64 << 10 // bytes

// ReadError turns a response that is not 2xx into an error with the code and
// the sentence that the server gave. It reads, but does not close, the body.
func ReadError(response *http.Response) error {
	var reply ErrorReply
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxErrorBody)) // after an error, use what was read
	if json.Unmarshal(body, &reply) == nil && reply.Error.Code != "" {
		return reply.Error.Err()
	}
	host := "the server"
	if response.Request != nil {
		host = response.Request.URL.Host
	}
	return dfs.Errorf(codeOfStatus(response.StatusCode), "%s responded %s", host, StatusText(response.StatusCode))
}
