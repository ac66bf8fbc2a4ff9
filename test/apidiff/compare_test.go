package apidiff

import (
	"fmt"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// subject is the name that a message of apidiff starts with: T and .M in "(*T).M: removed".
var subject = regexp.MustCompile(`^\(?\*?(\w+)\)?(\.\w+)?[:,]`)

// incompatibility is a change that a program outside the module can notice.
type incompatibility struct {
	message string
	names   []string // by which the changelog may list it, like client.Entry.Name
}

// breaks returns the incompatibilities that the newest section of the changelog does not name in backquotes.
func breaks(before, after *version, changelog string) (messages []string) {
	_, newest, _ := strings.Cut(changelog, "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	for _, change := range incompatibilities(before, after) {
		if !slices.ContainsFunc(change.names, func(name string) bool { return strings.Contains(newest, "`"+name+"`") }) {
			messages = append(messages, fmt.Sprintf("%s; restore it, or name `%s` in CHANGELOG.md", change.message, change.names[0]))
		}
	}
	slices.Sort(messages)
	return messages
}

// namesOf returns the names of what a message about p concerns: through each alias in the API, and its own.
func (v *version) namesOf(p *types.Package, message string) (names []string) {
	match := subject.FindStringSubmatch(message)
	if match == nil {
		return []string{p.Name()}
	}
	name, member := match[1], match[2]
	for _, api := range v.public {
		for _, alias := range api.Scope().Names() {
			object, isType := api.Scope().Lookup(alias).(*types.TypeName)
			if !isType || !object.Exported() || !object.IsAlias() {
				continue
			}
			if named, ok := types.Unalias(object.Type()).(*types.Named); ok && named.Obj() == p.Scope().Lookup(name) {
				names = append(names, api.Name()+"."+alias+member)
			}
		}
	}
	slices.Sort(names)
	return append(names, p.Name()+"."+name+member)
}

func incompatibilities(before, after *version) (all []incompatibility) {
	exposed := exposure{}
	compared := map[*types.Package]bool{}
	for _, p := range before.public {
		compared[p] = true
		for _, name := range p.Scope().Names() {
			if object := p.Scope().Lookup(name); object.Exported() {
				exposed.add(object.Type())
			}
		}
	}
	for object := range exposed {
		compared[object.Pkg()] = true
	}
	for p := range compared {
		name := strings.TrimPrefix(p.Path(), module)
		now := after.checked[p.Path()]
		if now == nil {
			all = append(all, incompatibility{name + ": removed", []string{p.Name()}})
			continue
		}
		for _, change := range apidiff.Changes(p, now).Changes {
			if !change.Compatible && (isAPI(p.Path()) || !exposed.hides(p, change.Message)) {
				message := strings.ReplaceAll(change.Message, module, "")
				all = append(all, incompatibility{name + ": " + message, before.namesOf(p, message)})
			}
		}
	}
	return all
}

// exposure is the set of the module's named types that a program can get hold of.
type exposure map[types.Object]bool

// hides tells whether a message is about a name of p that no program can reach.
func (e exposure) hides(p *types.Package, message string) bool {
	match := subject.FindStringSubmatch(message)
	if match == nil {
		return false
	}
	object := p.Scope().Lookup(match[1])
	return object != nil && !e[object]
}

func (e exposure) add(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if !isHandle(t) {
			e.addNamed(t)
		}
	case *types.Map:
		e.add(t.Key())
		e.add(t.Elem())
	case interface{ Elem() types.Type }: // pointer, slice, array or channel
		e.add(t.Elem())
	case *types.Signature:
		e.add(t.Params())
		e.add(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			e.add(v.Type())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				e.add(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			e.add(method.Type())
		}
	}
}

// isHandle tells whether a type is clientcore.Handle, whose value no program can reach.
func isHandle(t *types.Named) bool {
	object := t.Obj()
	return object.Name() == "Handle" && object.Pkg().Path() == module+"internal/clientcore"
}

func (e exposure) addNamed(t *types.Named) {
	for argument := range t.TypeArgs().Types() {
		e.add(argument)
	}
	t = t.Origin()
	if object := t.Obj(); object.Pkg() == nil || !strings.HasPrefix(object.Pkg().Path(), module) || e[object] {
		return
	}
	e[t.Obj()] = true
	e.add(t.Underlying())
	for method := range t.Methods() {
		if method.Exported() {
			e.add(method.Type())
		}
	}
}
