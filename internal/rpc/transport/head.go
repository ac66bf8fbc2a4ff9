package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"strconv"
	"strings"
)

var errLongHead = errors.New("the response header is too long")

// unexpected turns io.EOF into io.ErrUnexpectedEOF.
func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readBlock reads header lines up to an empty line, and returns them without the empty line. It subtracts the bytes
// read from budget, and fails when budget is used up.
func readBlock(r *bufio.Reader, budget *int) (string, error) {
	var scratch [1024]byte
	block := scratch[:0]
	lineStart := 0 // in block
	for {
		part, err := r.ReadSlice('\n')
		*budget -= len(part)
		if *budget < 0 {
			return "", errLongHead
		}
		block = append(block, part...)
		line := block[lineStart:]
		switch {
		case errors.Is(err, bufio.ErrBufferFull): // the rest of the line comes next
			continue
		case err != nil:
			return "", unexpected(err)
		case len(line) < 2 || line[len(line)-2] != '\r':
			return "", errors.New("the response has a line that does not end in CR LF")
		case len(line) == 2: // only CR LF: the empty line
			return string(block[:lineStart]), nil
		}
		lineStart = len(block)
	}
}

// head is the status line and the header fields of a response.
type head struct {
	status int
	text   string // of the status, like "200 OK"
	minor  int    // version 1.minor
	fields http.Header
}

// parseHead parses the result of readBlock. It is strict: our own servers need no leniency, and a header that can be
// read in two ways invites attacks.
func parseHead(block string) (*head, error) {
	line, rest := cutLine(block)
	h, err := parseStatus(line)
	if err != nil {
		return nil, err
	}
	h.fields, err = parseFields(rest)
	return h, err
}

func parseFields(block string) (http.Header, error) {
	count := strings.Count(block, "\n")
	fields := make(http.Header, count)
	values := make([]string, 0, count) // one array for the values of all fields
	for block != "" {
		var line string
		line, block = cutLine(block)
		key, value, found := strings.Cut(line, ":")
		value = strings.Trim(value, " \t")
		if !found || !isToken(key) || !isValue(value) {
			return nil, fmt.Errorf("the response has a header that is not valid: %.80q", line)
		}
		key = textproto.CanonicalMIMEHeaderKey(key)
		if earlier, repeated := fields[key]; repeated {
			fields[key] = append(earlier, value)
			continue
		}
		values = append(values, value)
		n := len(values)
		fields[key] = values[n-1 : n : n] // capacity 1, so that an append cannot overwrite the next field
	}
	return fields, nil
}

func cutLine(text string) (line, rest string) {
	line, rest, _ = strings.Cut(text, "\r\n")
	return line, rest
}

func parseStatus(line string) (*head, error) {
	version, text, _ := strings.Cut(line, " ")
	h := &head{text: text}
	switch version {
	case "HTTP/1.1":
		h.minor = 1
	case "HTTP/1.0": // minor stays 0
	default:
		return nil, fmt.Errorf("this is not an HTTP/1.1 response: %.80q", line)
	}
	digits, _, _ := strings.Cut(text, " ")
	status, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || len(digits) != 3 || status < 100 || !isValue(text) {
		return nil, fmt.Errorf("the response has no valid status: %.80q", line)
	}
	h.status = int(status)
	return h, nil
}

// unknownLength is the length of a body that is chunked, or that ends with the connection.
const unknownLength = -1

// frame says where the body of a response ends.
type frame struct {
	announced  int64 // the value for http.Response.ContentLength, or unknownLength
	left       int64 // bytes of the body that have yet to be read, or unknownLength
	chunked    bool
	closeAfter bool // the connection cannot be reused after this response
}

// framing works out where the body ends, and refuses a head that is ambiguous about that. It removes
// Transfer-Encoding from h.fields, because the caller gets the body decoded.
func (h *head) framing(method string) (frame, error) {
	f := frame{announced: unknownLength, left: unknownLength, closeAfter: h.serverCloses()}
	lengths, codings := h.fields["Content-Length"], h.fields["Transfer-Encoding"]
	switch {
	case len(codings) > 0:
		onlyChunked := len(codings) == 1 && strings.EqualFold(codings[0], "chunked")
		if !onlyChunked || h.minor == 0 || len(lengths) > 0 { // HTTP/1.0 has no chunks
			return f, errors.New("the response has a transfer encoding that is not possible here")
		}
		f.chunked = true
		delete(h.fields, "Transfer-Encoding")
	case len(lengths) > 0:
		n, err := strconv.ParseUint(lengths[0], 10, 63)
		if err != nil || len(lengths) != 1 {
			return f, fmt.Errorf("the response has no valid length: %.40q", lengths)
		}
		f.announced, f.left = int64(n), int64(n)
	default:
		f.closeAfter = true // the body ends with the connection
	}
	bodiless := method == http.MethodHead || h.status == http.StatusNoContent || h.status == http.StatusNotModified
	if bodiless {
		// If a 204 announces a body, the server may really send one, so the connection is not reused.
		announcesBody := f.chunked || f.left > 0
		strayBody := h.status == http.StatusNoContent && announcesBody
		f.closeAfter = h.serverCloses() || strayBody // also undoes the default case above
		f.left = 0
		f.chunked = false
		if method != http.MethodHead {
			f.announced = 0
		}
	}
	return f, nil
}

// serverCloses tells whether the server is going to close the connection after the response.
func (h *head) serverCloses() bool {
	if hasConnectionOption(h.fields, "close") {
		return true
	}
	return h.minor == 0 && !hasConnectionOption(h.fields, "keep-alive") // HTTP/1.0 closes by default
}

// hasConnectionOption tells whether a Connection field of the header lists the option.
func hasConnectionOption(header http.Header, option string) bool {
	for _, value := range header["Connection"] {
		if hasItem(value, option) {
			return true
		}
	}
	return false
}

// hasItem tells whether a comma-separated list has an item, in any case.
func hasItem(list, item string) bool {
	for part := range strings.SplitSeq(list, ",") {
		if strings.EqualFold(strings.Trim(part, " \t"), item) {
			return true
		}
	}
	return false
}

// isToken tells whether s may be the name of a header or a method.
func isToken(s string) bool {
	for i := range len(s) {
		c := s[i]
		lower := c | 0x20 // turns an ASCII letter into lower case
		isLetter := lower >= 'a' && lower <= 'z'
		isDigit := c >= '0' && c <= '9'
		if !isLetter && !isDigit && strings.IndexByte("!#$%&'*+-.^_`|~", c) < 0 {
			return false
		}
	}
	return s != ""
}

// isValue tells whether s may be the value of a header.
func isValue(s string) bool {
	for i := range len(s) {
		c := s[i]
		isControl := c < ' ' || c == 0x7f
		if isControl && c != '\t' {
			return false
		}
	}
	return true
}
