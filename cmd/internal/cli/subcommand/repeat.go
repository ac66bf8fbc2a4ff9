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

// This file has what lets a command that sets something up, or takes it away, be repeated.

// IfNotExists adds that flag to a command that creates something.
func IfNotExists(command *cobra.Command, thing string) *bool {
	return command.Flags().Bool("if-not-exists", false, "succeed if "+thing+" exists already, unless it differs from what is asked for")
}

// IfExists adds that flag to a command that removes something.
func IfExists(command *cobra.Command, thing string) *bool {
	return command.Flags().Bool("if-exists", false, "succeed if "+thing+" does not exist")
}

// Removed turns the error of a removal into its result. With ifExists, nothing to remove is a success.
func Removed(err error, ifExists bool) (changed bool, _ error) {
	if ifExists && dfs.CodeOf(err) == dfs.NotFound {
		return false, nil
	}
	return err == nil, err
}

// RemovedAt is Removed for what lies at a path. What a key may not see is called missing too, so
// nothing to remove is a success only if the key may write there.
func RemovedAt(ctx context.Context, c *client.Client, path string, err error, ifExists bool) (changed bool, _ error) {
	changed, err = Removed(err, ifExists)
	if changed || err != nil {
		return changed, err
	}
	return false, c.Preflight(ctx).Edit(path)
}

// Changes runs change, and tells whether the result of state differs afterwards. A state that
// cannot be read, such as that of a missing file, counts as changed. Only --json reports the
// answer, so without that flag the state is not read.
func (r *Run) Changes(state func() (any, error), change func() error) (changed bool, _ error) {
	if !r.JSON {
		return true, change()
	}
	before, unknownBefore := state()
	if err := change(); err != nil || unknownBefore != nil {
		return true, err
	}
	after, unknownAfter := state()
	return unknownAfter != nil || !reflect.DeepEqual(before, after), nil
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
	open, isObject := bytes.CutSuffix(bytes.TrimSpace(text), []byte("}"))
	if !isObject {
		return nil, fmt.Errorf("%T is not a JSON object", w.object)
	}
	if len(open) > len("{") {
		open = append(open, ',')
	}
	return fmt.Appendf(open, `"changed":%t}`, w.changed), nil
}
