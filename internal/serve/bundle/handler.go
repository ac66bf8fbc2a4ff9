package bundle

import (
	"context"
	"net/http"
	"runtime"
	"runtime/debug"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Handler answers bundles.
type Handler struct {
	// Next serves the requests of a bundle. It must not take bundles itself.
	Next http.Handler
	// Pace is how fast a bundle has to come, and its answers have to be taken.
	Pace admission.Pace
	// Places bounds the bundles that are served at a time. One is taken when a
	// bundle is here, and given back when all its requests have been served.
	Places *admission.Places
	// Budget bounds what bundles and answers take.
	Budget *admission.Budget
}

// Serve answers a bundle. When it returns an error, none of its requests has been
// served, and nothing has been answered. Errors: dfs.Invalid, dfs.TooLarge,
// dfs.Timeout, dfs.OverLimit.
func (h *Handler) Serve(w http.ResponseWriter, r *http.Request) error {
	address := admission.Address(r.RemoteAddr)
	held := &tally{account: h.Budget.Open(address)}
	defer held.account.Close()
	parts, err := h.receive(w, r, &held.account)
	if err != nil {
		return err
	}
	if err := h.Places.Take(address); err != nil {
		return err
	}
	admission.ConnectionOf(r.Context()).Busy()
	ctx := context.WithValue(r.Context(), withinKey{}, true)
	var answers []answer
	for index, part := range parts {
		if ctx.Err() != nil {
			break // the caller is gone
		}
		answers = append(answers, h.serve(part.WithContext(ctx), index, held))
		runtime.Gosched() // a few bytes of a bundle can ask for megabytes each, and Raft must get the processor
	}
	h.Places.Give(address)
	h.reply(w, answers)
	return nil
}

// withinKey is in the context of requests that came in a bundle.
type withinKey struct{}

// Within tells whether a request that is being served came in a bundle.
func Within(ctx context.Context) bool { return ctx.Value(withinKey{}) != nil }

// ofSender are the headers of a bundle that say who sends it. They hold for its requests.
var ofSender = [...]string{"Authorization", "Forwarded", "X-Forwarded-For", "X-Real-Ip"}

func (h *Handler) receive(w http.ResponseWriter, r *http.Request, account *admission.Account) ([]*http.Request, error) {
	switch {
	case r.Header.Get("Content-Type") != ContentType:
		return nil, dfs.Errorf(dfs.Invalid, "a bundle of requests has the Content-Type %s", ContentType)
	case r.ContentLength < 1:
		return nil, dfs.Errorf(dfs.Invalid, "a bundle of requests needs a Content-Length, and is not empty")
	case r.ContentLength > MaxBytes:
		return nil, dfs.Errorf(dfs.TooLarge, "a bundle has at most %d bytes, not %d", MaxBytes, r.ContentLength)
	}
	body, err := h.Pace.Body(w, r, MaxBytes, account, 2) // for what the requests are made of besides
	if err != nil {
		return nil, err
	}
	data, err := body.ReadAll() // kept by the requests
	if err != nil {
		return nil, err
	}
	r.Body = http.NoBody
	if err := body.Finish(w); err != nil {
		return nil, err
	}
	parts, err := parseRequests(data)
	if err != nil {
		return nil, dfs.Errorf(dfs.Invalid, "%w", err)
	}
	for _, part := range parts {
		part.Host, part.RemoteAddr, part.TLS = r.Host, r.RemoteAddr, r.TLS
		for _, name := range ofSender {
			if value := r.Header[name]; value != nil && part.Header[name] == nil {
				part.Header[name] = value
			}
		}
	}
	return parts, nil
}

// serve answers one request. What it panics with cuts off that one.
func (h *Handler) serve(part *http.Request, index int, held *tally) (result answer) {
	if held.spent && part.Method == http.MethodGet {
		return answer{index: index, status: statusTooLong} // alone, the caller has to take what it asks for
	}
	rec := &recorder{answer: answer{index: index, header: make(http.Header, 6)}, held: held}
	defer func() {
		if p := recover(); p != nil {
			report(part.Context(), p)
			held.give(rec.room)
			result = answer{index: index, status: statusCutOff}
		}
	}()
	h.Next.ServeHTTP(rec, part)
	rec.WriteHeader(http.StatusOK) // unless it has a status
	return rec.answer
}

// report does with a panic what the server does with one.
func report(ctx context.Context, p any) {
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if ok && server.ErrorLog != nil && p != http.ErrAbortHandler {
		server.ErrorLog.Printf("panic serving a request of a bundle: %v\n%s", p, debug.Stack())
	}
}

// reply sends the answers, until the caller is gone or does not take them.
func (h *Handler) reply(w http.ResponseWriter, answers []answer) {
	w.Header().Set("Content-Type", ContentType)
	to := h.Pace.Answer(w)
	var encoded []byte
	for _, a := range answers {
		encoded = a.append(encoded[:0])
		if _, err := to.Write(encoded); err != nil {
			return
		}
	}
}
