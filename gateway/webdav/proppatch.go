package webdav

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// patch is a PROPPATCH. Of several instructions for one property, the last counts.
type patch struct {
	names []xml.Name        // all properties that it sets or removes
	set   map[string]string // the attributes to set; a property of names that has none here is removed
}

func (c *request) proppatch() error {
	root, _, err := c.document("propertyupdate")
	if err != nil {
		return err
	}
	p, err := parsePatch(root)
	if err := cmp.Or(err, c.requireExists(), c.checkChange()); err != nil {
		return err
	}
	var refused, others []string
	for _, name := range p.names {
		if protected(name) {
			refused = append(refused, empty(name))
		} else {
			others = append(others, empty(name))
		}
	}
	var statuses string
	// A PROPPATCH is all or nothing: one protected property fails the others too.
	if refused != nil {
		reason := dfs.Errorf(dfs.Forbidden, "the server keeps this property; leave it out")
		statuses = propstat(http.StatusForbidden, refused, reason) + propstat(http.StatusFailedDependency, others, nil)
	} else if err := c.apply(p); errors.Is(err, client.ErrTooLarge) {
		statuses = propstat(http.StatusInsufficientStorage, others, err)
	} else if err != nil {
		return c.explainChange(err)
	} else {
		statuses = propstat(http.StatusOK, others, nil)
	}
	url := href(c.name(), c.entry.IsDir())
	c.replyXML(http.StatusMultiStatus, "multistatus", tag("response", tag("href", url)+statuses))
	return nil
}

func parsePatch(root node) (patch, error) {
	p := patch{set: make(map[string]string)}
	for _, instruction := range root.children {
		sets := instruction.name == inDAV("set")
		if !sets && instruction.name != inDAV("remove") {
			continue
		}
		properties, _ := instruction.child("prop")
		for _, property := range properties.elements() {
			p.names = appendNew(p.names, property.name)
			delete(p.set, attributeOf(property.name)) // overrides an earlier instruction
			if sets {
				p.setProperty(withLanguage(property, properties, instruction, root))
			}
		}
	}
	if len(p.names) == 0 || len(p.names) > maxProperties {
		return p, dfs.Errorf(dfs.Invalid, "PROPPATCH needs a propertyupdate that sets or removes 1 to %d properties", maxProperties)
	}
	return p, nil
}

// setProperty adds the attribute of a property to p.set. The property Win32LastModifiedTime also sets the time of
// modification: that is how Explorer gives a copy the time of its original.
func (p *patch) setProperty(property node) {
	p.set[attributeOf(property.name)] = property.String()
	win32Time := xml.Name{Space: "urn:schemas-microsoft-com:", Local: "Win32LastModifiedTime"}
	if property.name == win32Time && len(property.children) == 1 {
		if at, err := http.ParseTime(strings.TrimSpace(property.children[0].text)); err == nil {
			p.set[dfs.AttrMTime] = dfs.FormatTime(at)
		}
	}
}

// withLanguage returns the property with the xml:lang that it inherits from its ancestors, which are given from the
// inside out. It skips a language that is too long.
func withLanguage(property node, ancestors ...node) node {
	isLanguage := func(a xml.Attr) bool { return a.Name == xml.Name{Space: xmlSpace, Local: "lang"} }
	if slices.ContainsFunc(property.attributes, isLanguage) {
		return property
	}
	for _, n := range ancestors {
		if i := slices.IndexFunc(n.attributes, isLanguage); i >= 0 && len(n.attributes[i].Value) <= maxName {
			property.attributes = append(slices.Clip(property.attributes), n.attributes[i])
			break
		}
	}
	return property
}

func (c *request) apply(p patch) error {
	set, err := client.NewAttributes(p.set)
	if err != nil {
		return err
	}
	change := client.AttributeChange{Set: set, If: c.condition}
	for _, name := range p.names {
		if attribute := attributeOf(name); p.set[attribute] == "" {
			change.Remove = append(change.Remove, attribute)
		}
	}
	return c.user.SetAttributes(c.Context, c.path.String(), change)
}
