package settings

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/localfs/owner"
)

// maxFile is the most bytes that a config file may have.
const maxFile = 64 << 10

// Role is a kind of daemon, and the name of its section in a file.
type Role string

// The roles.
const (
	NameNode Role = "namenode"
	DataNode Role = "datanode"
	Gateway  Role = "gateway"
)

// File is a config file that was read. Its keys are not validated yet.
type File struct {
	Name     string
	Sections []Section // in the order of the file, at most one for each role; empty if the file has only comments
}

// section returns the section of a role, or nil if there is none. f may be nil.
func (f *File) section(role Role) *Section {
	if f == nil {
		return nil
	}
	i := slices.IndexFunc(f.Sections, func(s Section) bool { return s.Role == role })
	if i < 0 {
		return nil
	}
	return &f.Sections[i]
}

// RequireSection refuses a file without any section. Only 'dfs server' accepts such a file.
func (f *File) RequireSection() error {
	if len(f.Sections) == 0 {
		return noSettings(f.Name)
	}
	return nil
}

// sectionAdvice is the advice for a file without a valid section.
const sectionAdvice = "begin a section with namenode:, datanode: or gateway:, and indent its settings below it"

func noSettings(name string) error {
	return arguments.Errorf("%s:1: there are no settings; %s", name, sectionAdvice)
}

// Section has the settings of one daemon in a config file.
type Section struct {
	Role    Role
	entries []entry
}

// entry is one setting in a section.
type entry struct {
	key, value string // the items of a list are joined by commas
	list       bool   // it was written as a YAML list
	location   string // FILE:LINE
}

// Read reads a config file. Errors: *arguments.Error, which begins with the file and the line.
func Read(name string) (*File, error) {
	file, err := owner.OpenFile(name, maxFile)
	if err != nil {
		return nil, arguments.Errorf("the config file cannot be read: %s", err)
	}
	defer file.Close() // it was only read
	text, err := io.ReadAll(io.LimitReader(file, maxFile))
	if err != nil {
		return nil, arguments.Errorf("the config file cannot be read: %s", err)
	}
	sections, err := parse(name, text)
	if err != nil {
		return nil, err
	}
	return &File{Name: name, Sections: sections}, nil
}

// parse splits the text of a config file into sections. The name of the file is only for messages.
func parse(name string, text []byte) (sections []Section, err error) {
	var document, second yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	// A valid file has at most one YAML document, so one of these two calls must return io.EOF.
	err = decoder.Decode(&document)
	if err == nil {
		err = decoder.Decode(&second)
	}
	switch {
	case err == nil:
		return nil, arguments.Errorf("%s:%d: a second document begins here; remove the ---", name, second.Line)
	case !errors.Is(err, io.EOF):
		// Reword "yaml: line 3: PROBLEM" as "FILE:3: PROBLEM".
		problem := strings.TrimPrefix(err.Error(), "yaml: ")
		place := name + ": "
		if rest, numbered := strings.CutPrefix(problem, "line "); numbered {
			problem, place = rest, name+":"
		}
		return nil, arguments.Errorf("%s%s; this is not YAML: indent with spaces, and put values with special characters in quotes", place, problem)
	case len(document.Content) == 0 || isNull(document.Content[0]):
		return nil, nil
	case document.Content[0].Kind != yaml.MappingNode:
		return nil, noSettings(name)
	}
	for pair := range slices.Chunk(document.Content[0].Content, 2) {
		key, body := pair[0], pair[1]
		role := Role(key.Value)
		place := fmt.Sprintf("%s:%d", name, key.Line)
		switch {
		case role != NameNode && role != DataNode && role != Gateway:
			return nil, arguments.Errorf("%s: %.40q is not a daemon; %s", place, role, sectionAdvice)
		case slices.ContainsFunc(sections, func(s Section) bool { return s.Role == role }):
			return nil, arguments.Errorf("%s: there is a section %s already; give each %s a file of its own", place, role, role)
		case body.Kind != yaml.MappingNode && !isNull(body): // a section with only comments is null, and is allowed
			return nil, arguments.Errorf("%s: the section %s has no settings; indent them below it, like 'log-level: info'", place, role)
		}
		entries, err := parseEntries(name, body)
		if err != nil {
			return nil, err
		}
		sections = append(sections, Section{Role: role, entries: entries})
	}
	return sections, nil
}

// parseEntries returns the settings in the body of one section.
func parseEntries(name string, section *yaml.Node) (entries []entry, err error) {
	for pair := range slices.Chunk(section.Content, 2) {
		key, value := pair[0], resolved(pair[1])
		e := entry{key: key.Value, list: value.Kind == yaml.SequenceNode, location: fmt.Sprintf("%s:%d", name, key.Line)}
		if i := slices.IndexFunc(entries, func(other entry) bool { return other.key == e.key }); i >= 0 {
			return nil, arguments.Errorf("%s: %.40q is set at %s already; keep one of them", e.location, e.key, entries[i].location)
		}
		items := []*yaml.Node{value}
		if e.list {
			items = value.Content
		}
		var texts []string
		size := 0 // aliases can make a value larger than the file
		for _, item := range items {
			item = resolved(item)
			size += len(item.Value)
			switch {
			case item.Kind != yaml.ScalarNode || isNull(item):
				return nil, arguments.Errorf("%s: %.40q needs a value, or a list of values; to use the default, leave it out", e.location, e.key)
			case e.list && strings.Contains(item.Value, ","):
				return nil, arguments.Errorf("%s: an item of %.40q has a comma in it; make two items of it", e.location, e.key)
			case size > maxFile || len(entries) == maxEntries:
				return nil, arguments.Errorf("%s: there are too many settings; is it the right file?", e.location)
			}
			texts = append(texts, item.Value) // the raw text, so that YAML does not convert values like "010" or "no"
		}
		e.value = strings.Join(texts, ",")
		entries = append(entries, e)
	}
	return entries, nil
}

// maxEntries is far more than any daemon has flags.
const maxEntries = 256

func isNull(node *yaml.Node) bool { return node.Kind == yaml.ScalarNode && node.ShortTag() == "!!null" }

// resolved returns what an alias stands for, and any other node as it is.
func resolved(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}
