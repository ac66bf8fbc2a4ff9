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
	var top node
	err := p.fill(&top, 0)
	if roots := top.elements(); err == io.EOF && len(roots) == 1 {
		return roots[0], nil
	} else if err == io.EOF {
		err = errors.New("there must be one outermost element")
	}
	return node{}, dfs.Errorf(dfs.Invalid, "the body must be well-formed XML in UTF-8: %.200s", err.Error())
}

type parser struct {
	*xml.Decoder
	nodes int // counted against maxNodes
}

// fill reads the children of an element, and its end.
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
			if p.nodes += len(t.Attr); depth == maxNesting || p.nodes >= maxNodes {
				return fmt.Errorf("it may have %d parts, %d deep", maxNodes, maxNesting)
			}
			if child, err = elementOf(t); err == nil {
				err = p.fill(&child, depth+1)
			}
		default:
			continue
		}
		if p.nodes++; err != nil {
			return err
		}
		n.children = append(n.children, child)
	}
}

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

// validName adds to what package xml has checked of a name with its prefix.
func validName(name xml.Name) bool {
	first, _ := utf8.DecodeRuneInString(name.Local)
	return (first == '_' || unicode.IsLetter(first)) && !strings.Contains(name.Local, ":") && name.Local != "xmlns" &&
		max(len(name.Local), len(name.Space)) <= maxName && name.Space != "http://www.w3.org/2000/xmlns/"
}

// String writes a node for a place that has no default namespace.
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
	if b.WriteString("<" + n.name.Local); n.name.Space != space {
		b.WriteString(` xmlns="` + escape(n.name.Space) + `"`)
	}
	for i, a := range n.attributes {
		switch a.Name.Space {
		case "":
			b.WriteString(" ")
		case xmlSpace:
			b.WriteString(" xml:")
		default:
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

// tag writes an element of the namespace DAV:, with a prefix because Explorer wants one.
func tag(local, inner string) string { return "<D:" + local + ">" + inner + "</D:" + local + ">" }

// empty writes the name of a property.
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

// propstat says one status of some properties. Reason may be nil.
func propstat(status int, properties []string, reason error) string {
	if len(properties) == 0 {
		return ""
	}
	inner := tag("prop", strings.Join(properties, "")) + tag("status", fmt.Sprintf("HTTP/1.1 %d %s", status, http.StatusText(status)))
	if reason != nil {
		inner += tag("responsedescription", escape(dfs.MessageOf(reason)))
	}
	return tag("propstat", inner)
}
