package webdav

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	dav      = "DAV:"
	xmlSpace = "http://www.w3.org/XML/1998/namespace"
	xmlType  = "application/xml; charset=utf-8"

	maxBody    = 256 << 10 // bytes
	maxNodes   = 4096      // elements, attributes and texts of a document
	maxNesting = 32
	maxName    = 255 // bytes of a name, and of a namespace
)

// node is an element or, without a name, a text.
type node struct {
	name       xml.Name
	attributes []xml.Attr // without the declarations of namespaces
	children   []node
	text       string
}

func inDAV(local string) xml.Name { return xml.Name{Space: dav, Local: local} }

// child returns the first child with this name in the namespace DAV:.
func (n node) child(local string) (node, bool) {
	if i := slices.IndexFunc(n.children, func(c node) bool { return c.name == inDAV(local) }); i >= 0 {
		return n.children[i], true
	}
	return node{}, false
}

func (n node) elements() []node {
	return slices.DeleteFunc(slices.Clone(n.children), func(c node) bool { return c.name.Local == "" })
}

// document parses the body of the request, whose root must be the element local of the namespace DAV:. The result
// given is false for an empty body.
func (c *request) document(local string) (root node, given bool, err error) {
	body, err := io.ReadAll(io.LimitReader(c.Exchange, maxBody+1))
	switch {
	case len(body) > maxBody:
		return root, false, dfs.Errorf(dfs.TooLarge, "the body of %s may have %d bytes at most", c.Request.Method, maxBody)
	case err != nil || len(bytes.TrimSpace(body)) == 0:
		return root, false, err
	}
	if root, err = parseXML(string(body)); err == nil && root.name != inDAV(local) {
		err = dfs.Errorf(dfs.Invalid, "the body of %s must be the element %s of the namespace DAV:", c.Request.Method, local)
	}
	return root, true, err
}

// parseXML accepts only XML that node.write can turn into well-formed XML again. Package xml is more lenient, and
// one bad property would spoil the listing of its directory for everybody.
func parseXML(text string) (node, error) {
	p := parser{Decoder: xml.NewDecoder(strings.NewReader(text))}
	var top node // stands for the document
	err := p.fill(&top, 0)
	if err == io.EOF { // top has no end tag, so a well-formed document ends this way
		if roots := top.elements(); len(roots) == 1 {
			return roots[0], nil
		}
		err = errors.New("there must be one outermost element")
	}
	return node{}, dfs.Errorf(dfs.Invalid, "the body must be well-formed XML in UTF-8: %.200s", err.Error())
}

type parser struct {
	*xml.Decoder
	nodes int // counted against maxNodes
}

// fill reads the children of n, up to and including its end tag. depth is the number of elements that are open.
func (p *parser) fill(n *node, depth int) error {
	for {
		token, err := p.Token()
		if err != nil {
			return err
		}
		var child node
		switch t := token.(type) {
		case xml.EndElement:
			return nil
		case xml.CharData:
			child.text = string(t)
		case xml.StartElement:
			p.nodes += len(t.Attr)
			if depth == maxNesting || p.nodes >= maxNodes {
				return fmt.Errorf("it may have %d parts, %d deep", maxNodes, maxNesting)
			}
			if child, err = elementOf(t); err != nil {
				return err
			}
			if err := p.fill(&child, depth+1); err != nil {
				return err
			}
		default: // a comment, a directive or a processing instruction
			continue
		}
		p.nodes++
		n.children = append(n.children, child)
	}
}

// elementOf validates a start tag, and returns its element without children.
func elementOf(start xml.StartElement) (node, error) {
	n := node{name: start.Name}
	if !validName(n.name) || n.name.Space == xmlSpace {
		return n, fmt.Errorf("%.40q cannot name an element", n.name.Local)
	}
	for _, a := range start.Attr {
		switch {
		case a.Name.Space == "xmlns" && a.Value == "":
			return n, fmt.Errorf("the prefix %.40q has no namespace", a.Name.Local)
		case a.Name.Space == "xmlns" || a.Name == xml.Name{Local: "xmlns"}: // a declaration; write makes its own
		case !validName(a.Name) || slices.ContainsFunc(n.attributes, func(b xml.Attr) bool { return a.Name == b.Name }):
			return n, fmt.Errorf("the attribute %.40q has a bad name, or is there twice", a.Name.Local)
		default:
			n.attributes = append(n.attributes, a)
		}
	}
	return n, nil
}

// validName tells whether node.write can write a name. Package xml has checked the name only together with its prefix,
// so the local part alone may be invalid, as in "p:1".
func validName(name xml.Name) bool {
	first, _ := utf8.DecodeRuneInString(name.Local)
	wellFormed := (first == '_' || unicode.IsLetter(first)) && !strings.Contains(name.Local, ":")
	reserved := name.Local == "xmlns" || name.Space == "http://www.w3.org/2000/xmlns/"
	tooLong := max(len(name.Local), len(name.Space)) > maxName
	return wellFormed && !reserved && !tooLong
}

// String returns the node as XML, for use in an element that has no default namespace.
func (n node) String() string {
	var b strings.Builder
	n.write(&b, "")
	return b.String()
}

// write writes the node inside an element whose default namespace is space.
func (n node) write(b *strings.Builder, space string) {
	if n.name.Local == "" {
		b.WriteString(escape(n.text))
		return
	}
	b.WriteString("<" + n.name.Local)
	if n.name.Space != space {
		b.WriteString(` xmlns="` + escape(n.name.Space) + `"`)
	}
	for i, a := range n.attributes {
		switch a.Name.Space {
		case "":
			b.WriteString(" ")
		case xmlSpace:
			b.WriteString(" xml:")
		default: // declare a prefix for this attribute alone: n0, n1 and so on
			fmt.Fprintf(b, ` xmlns:n%d="%s" n%[1]d:`, i, escape(a.Name.Space))
		}
		b.WriteString(a.Name.Local + `="` + escape(a.Value) + `"`)
	}
	b.WriteString(">")
	for _, child := range n.children {
		child.write(b, n.name.Space)
	}
	b.WriteString("</" + n.name.Local + ">")
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a Builder never fails
	return b.String()
}

// tag returns an element of the namespace DAV: around the XML inner. It has a prefix because Explorer wants one.
func tag(local, inner string) string { return "<D:" + local + ">" + inner + "</D:" + local + ">" }

// empty returns an element without content, which is how a response names a property.
func empty(name xml.Name) string {
	if name.Space == dav {
		return "<D:" + name.Local + "/>"
	}
	return node{name: name}.String()
}

// begin starts a document whose outermost element is of the namespace DAV:.
func begin(local string) string { return xml.Header + "<D:" + local + ` xmlns:D="DAV:">` }

func (c *request) replyXML(status int, local, inner string) {
	c.Reply(status, xmlType, []byte(begin(local)+inner+"</D:"+local+">\n"))
}

// propstat returns the element that gives some properties one status, or "" if there are none. reason may be nil.
func propstat(status int, properties []string, reason error) string {
	if len(properties) == 0 {
		return ""
	}
	statusLine := fmt.Sprintf("HTTP/1.1 %d %s", status, http.StatusText(status))
	inner := tag("prop", strings.Join(properties, "")) + tag("status", statusLine)
	if reason != nil {
		inner += tag("responsedescription", escape(dfs.MessageOf(reason)))
	}
	return tag("propstat", inner)
}
