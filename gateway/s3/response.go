package s3

import (
	"net/http"

	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
)

// response writes the headers and the document that answer a request.
type response struct {
	*gateway.Exchange
	version     string   // of the object, for the audit log
	values      []string // backs the values of all headers, to save an allocation for each
	firstValues [16]string
}

// set gives the response a header, unless the value is "". The name keeps its spelling.
func (out *response) set(name, value string) {
	if value != "" {
		out.setAlways(name, value)
	}
}

// setAlways is set, also for an empty value.
func (out *response) setAlways(name, value string) {
	out.values = append(out.values, value)
	end := len(out.values)
	out.Header()[name] = out.values[end-1 : end : end]
}

// reply closes the root element of the document, and responds with it. It returns nil, for the handler to return.
func (out *response) reply(w s3xml.Writer, root string) error {
	w.End(root)
	out.Reply(http.StatusOK, s3xml.ContentType, w)
	return nil
}

func (out *response) replyXML(document any) error {
	text, err := s3xml.Marshal(document)
	if err == nil {
		out.Reply(http.StatusOK, s3xml.ContentType, text)
	}
	return err
}
