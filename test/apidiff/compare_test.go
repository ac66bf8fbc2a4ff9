package apidiff

import (
	"go/types"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// subject is the name that a message of apidiff starts with: T in "(*T).M: removed".
var subject = regexp.MustCompile(`^\(?\*?(\w+)`)

// breaks returns the incompatible changes that a program outside the module can notice.
func breaks(before, after *version) []string {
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
	var all []string
	for p := range compared {
		name := strings.TrimPrefix(p.Path(), module)
		now := after.checked[p.Path()]
		if now == nil {
			all = append(all, name+": removed")
			continue
		}
		for _, change := range apidiff.Changes(p, now).Changes {
			if !change.Compatible && !(isInternal(name) && exposed.hides(p, change.Message)) {
				all = append(all, name+": "+strings.ReplaceAll(change.Message, module, ""))
			}
		}
	}
	slices.Sort(all)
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
		e.addNamed(t)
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
