package subcommand

import (
	"bytes"
	"context"
	"fmt"
	"reflect"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file helps to make commands idempotent: it has the flags --if-not-exists and --if-exists, and the JSON field
// "changed", by which a script learns whether a command had any effect.

// IfNotExists adds --if-not-exists to a command that creates something. thing names that in the help.
func IfNotExists(command *cobra.Command, thing string) *bool {
	return command.Flags().Bool("if-not-exists", false, "succeed if "+thing+" exists already, unless it differs from what is asked for")
}

// IfExists adds --if-exists to a command that removes something. thing names that in the help.
func IfExists(command *cobra.Command, thing string) *bool {
	return command.Flags().Bool("if-exists", false, "succeed if "+thing+" does not exist")
}

// Removed takes the error of a removal, and tells whether something was removed. With ifExists, it drops a
// dfs.NotFound error.
func Removed(err error, ifExists bool) (changed bool, _ error) {
	if ifExists && dfs.CodeOf(err) == dfs.NotFound {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, nil
}

// RemovedAt is Removed for something at a path. The cluster also answers dfs.NotFound for a path that the key may
// not see. So before RemovedAt drops that error, it checks that the key may write to the path.
func RemovedAt(ctx context.Context, c *client.Client, path string, err error, ifExists bool) (changed bool, _ error) {
	changed, err = Removed(err, ifExists)
	if changed || err != nil {
		return changed, err
	}
	return false, c.Preflight(ctx).Edit(path)
}

// Changes calls apply, and tells whether that had an effect, by comparing the results of readState before and after.
// A state that cannot be read, such as that of a missing file, counts as changed. Only --json prints the answer, so
// without that flag the state is not read, and changed is true.
func (r *Run) Changes(readState func() (any, error), apply func() error) (changed bool, _ error) {
	if !r.JSON {
		return true, apply()
	}
	before, beforeErr := readState()
	if err := apply(); err != nil {
		return true, err
	}
	if beforeErr != nil {
		return true, nil
	}
	after, afterErr := readState()
	return afterErr != nil || !reflect.DeepEqual(before, after), nil
}

// WithChanged returns a value whose JSON is that of an object, with the field "changed" added.
func WithChanged(object any, changed bool) any { return withChanged{object, changed} }

type withChanged struct {
	object  any
	changed bool
}

func (w withChanged) MarshalJSON() ([]byte, error) {
	text, err := display.JSON(w.object, "")
	if err != nil {
		return nil, err
	}
	unclosed, isObject := bytes.CutSuffix(bytes.TrimSpace(text), []byte("}"))
	if !isObject {
		return nil, fmt.Errorf("%T is not a JSON object", w.object)
	}
	if len(unclosed) > len("{") { // the object has fields
		unclosed = append(unclosed, ',')
	}
	return fmt.Appendf(unclosed, `"changed":%t}`, w.changed), nil
}
