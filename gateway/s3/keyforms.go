package s3

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/valyala/fasthttp"
	"github.com/versity/versitygw/s3err"
)

// The library takes one secret for each name, and does not say for which request it asks. So there
// is an instance of it for each form of keys, and a request goes to one after the other until its
// signature matches.

// maxReplay is how many bytes of a POST form are kept. It is more than the gateway reads of a body
// before a key is proved.
const maxReplay = 64 << 10

// handlers are the instances of the library, by form. Each is made when it is first needed.
type handlers struct {
	mu     sync.Mutex
	byForm []fasthttp.RequestHandler
}

func (f *Face) handlerFor(form int) (fasthttp.RequestHandler, error) {
	h := &f.handlers
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.byForm) <= form {
		next, err := f.newHandler(len(h.byForm))
		if err != nil {
			return nil, err
		}
		h.byForm = append(h.byForm, next)
	}
	return h.byForm[form], nil
}

// dispatch has the library handle the request, and leaves the response in c.inner.
func (c *call) dispatch() error {
	var body io.Reader = c.Exchange
	var read formHead
	if isForm(c.Request) { // only there does the signature stand in the body
		body = io.TeeReader(body, &read)
	}
	for form := 0; ; form++ {
		handler, err := c.face.handlerFor(form)
		if err != nil {
			return err
		}
		if form == 0 {
			err = c.translate(body)
		} else {
			err = c.translate(io.MultiReader(bytes.NewReader(read), body))
		}
		if err != nil {
			return err
		}
		if handler(c.inner); !c.signatureMismatch() || form+1 >= c.face.gate.KeyForms() || len(read) == maxReplay {
			return nil
		}
		c.inner.Request.Reset()
		c.inner.Response.Reset()
		c.refused = nil
	}
}

// signatureMismatch tells whether the request was refused for its signature before it had any effect.
func (c *call) signatureMismatch() bool {
	refused, ok := errors.AsType[s3err.S3Error](c.refused)
	return ok && c.Key == "" && refused.BaseError().Code == "SignatureDoesNotMatch"
}

// formHead keeps the first maxReplay bytes that are written to it.
type formHead []byte

func (h *formHead) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), maxReplay-len(*h))]...)
	return len(p), nil
}
