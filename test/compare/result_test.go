//go:build linux

package compare

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A result is what one line did with one program.
type result struct {
	exit           int
	stdout, stderr string
	version        string // of the program
}

// fields are the parts of a result, by names like "exit", "status", "header.etag",
// "json.findings[disk_broken].state", "xml.Error.Code" and "text[2]".
type fields map[string]string

// errorCode is the end of an error that 'dfs -v' prints. The message itself may be reworded.
var errorCode = regexp.MustCompile(`(?m)^dfs: .* \(([a-z_]+)\)\n\z`)

func (r result) fields() fields {
	f := fields{"exit": strconv.Itoa(r.exit)}
	if match := errorCode.FindStringSubmatch(r.stderr); match != nil {
		f["error"] = match[1]
	}
	body := strings.TrimPrefix(r.stdout, "HTTP/1.1 100 Continue\r\n\r\n")
	if strings.HasPrefix(body, "HTTP/") {
		var head string
		head, body, _ = strings.Cut(body, "\r\n\r\n")
		f.addHead(head)
	}
	if documents, ok := decodeJSON(body); ok {
		f.addJSON("json", documents)
	} else if elements, ok := decodeXML(body); ok {
		maps.Copy(f, elements)
		delete(f, "header.content-length") // it follows the masked values
	} else {
		f.addText(body)
	}
	f.mask(r.version)
	return f
}

func (f fields) addHead(head string) {
	lines := strings.Split(head, "\r\n")
	_, f["status"], _ = strings.Cut(lines[0], " ")
	for _, header := range lines[1:] {
		name, value, _ := strings.Cut(header, ":")
		name = "header." + strings.ToLower(name)
		f[name] = strings.TrimSpace(f[name] + value)
	}
}

func (f fields) addText(text string) {
	for i, line := range slices.Collect(strings.Lines(text)) {
		f[fmt.Sprintf("text[%d]", i)] = strconv.Quote(line)
	}
}

// decodeJSON returns one object or array, or a list if the text has several.
func decodeJSON(text string) (documents any, ok bool) {
	if !strings.HasPrefix(text, "{") && !strings.HasPrefix(text, "[") {
		return nil, false
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	var all []any
	for {
		var document any
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, false
		}
		all = append(all, document)
	}
	if len(all) == 1 {
		return all[0], true
	}
	return all, true
}

// labels name the elements of these lists, so that one more element does not shift the others.
var labels = map[string][]string{"json.findings": {"cause", "subject"}, "json.limits": {"name"}, "json.settings": {"key", "name"}}

func (f fields) addJSON(name string, value any) {
	switch value := value.(type) {
	case map[string]any:
		if len(value) == 0 {
			f[name] = "{}"
		}
		for key, member := range value {
			f.addJSON(name+"."+key, member)
		}
	case []any:
		if len(value) == 0 && labels[name] == nil {
			f[name] = "[]"
		}
		for i, element := range value {
			f.addJSON(name+"["+cmp.Or(label(element, labels[name]), strconv.Itoa(i))+"]", element)
		}
	case string:
		f[name] = strconv.Quote(value)
	case nil:
		f[name] = "null"
	default:
		f[name] = fmt.Sprint(value)
	}
}

func label(element any, keys []string) string {
	object, _ := element.(map[string]any)
	var words []string
	for _, key := range keys {
		if word, ok := object[key].(string); ok {
			words = append(words, word)
		}
	}
	return strings.Join(words, " ")
}

type xmlElement struct {
	XMLName    xml.Name
	Attributes []xml.Attr   `xml:",any,attr"`
	Text       string       `xml:",chardata"`
	Children   []xmlElement `xml:",any"`
}

func decodeXML(text string) (elements fields, ok bool) {
	var root xmlElement
	if !strings.HasPrefix(strings.TrimSpace(text), "<") || xml.Unmarshal([]byte(text), &root) != nil {
		return nil, false
	}
	elements = make(fields)
	elements.addXML("xml."+root.XMLName.Local, root)
	return elements, true
}

func (f fields) addXML(name string, element xmlElement) {
	for _, attribute := range element.Attributes {
		f[name+"@"+attribute.Name.Local] = strconv.Quote(attribute.Value)
	}
	if len(element.Children) == 0 {
		f[name] = strconv.Quote(element.Text)
	}
	seen := make(map[string]int)
	for _, child := range element.Children {
		tag := child.XMLName.Local
		childName := name + "." + tag
		if seen[tag] > 0 {
			childName += fmt.Sprintf("[%d]", seen[tag])
		}
		seen[tag]++
		f.addXML(childName, child)
	}
}
