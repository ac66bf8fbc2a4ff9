package admin_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// What the servers answer is passed on whole, and looks the same as JSON.
func TestResultsAreThoseOfTheProtocol(t *testing.T) {
	for _, pair := range []struct{ result, response any }{
		{client.Entry{}, protocol.Entry{}},
		{client.Layout{}, protocol.File{}},
		{admin.Security{}, protocol.SecurityReply{}},
		{admin.Change{}, protocol.AccessReply{}},
		{admin.Node{}, protocol.NodeInfo{}},
		{admin.Report{}, protocol.FsckReply{}},
		{admin.Kept{}, protocol.KeptReply{}},
		{admin.Upgrade{}, protocol.UpgradeReply{}},
		{admin.Member{}, protocol.Member{}},
		{admin.Address{}, protocol.ReaddressRequest{}},
	} {
		compare(t, reflect.TypeOf(pair.result), reflect.TypeOf(pair.response))
	}
}

// translated are the fields that the library does not pass on as they are: the content version
// becomes the Version, a Window becomes Mapped, GrownFrom is for drafts, and NoReplica for downloads.
var translated = []string{"ContentVersion", "Window", "Mapped", "GrownFrom", "NoReplica"}

func fieldsOf(of reflect.Type) []reflect.StructField {
	return slices.DeleteFunc(reflect.VisibleFields(of), func(f reflect.StructField) bool { return f.Anonymous || slices.Contains(translated, f.Name) })
}

// compare goes through two types in step. Texts are plain strings in a result,
// whatever type they have inside.
func compare(t *testing.T, result, response reflect.Type) {
	t.Helper()
	if result.Kind() == reflect.Slice && response.Kind() == reflect.Slice {
		result, response = result.Elem(), response.Elem()
	}
	if response.Kind() == reflect.Pointer && result.Kind() == reflect.Struct {
		response = response.Elem()
	}
	if result == reflect.TypeFor[client.Attributes]() {
		result = result.Field(0).Type
	}
	if result.Kind() != reflect.Struct || result == response {
		if result != response && result.Kind() != reflect.String {
			t.Errorf("%s stands for %s", result, response)
		}
		return
	}
	results, responses := fieldsOf(result), fieldsOf(response)
	if len(results) != len(responses) {
		t.Errorf("%s has %d fields, %s has %d", result, len(results), response, len(responses))
		return
	}
	tag := strings.NewReplacer("omitzero", "omitempty").Replace // either leaves out what is not there
	for i, got := range results {
		want := responses[i]
		if got.Name != want.Name || tag(got.Tag.Get("json")) != tag(want.Tag.Get("json")) {
			t.Errorf("%s.%s is %q, not %q as %s.%s", result, got.Name, got.Tag.Get("json"), want.Tag.Get("json"), response, want.Name)
		}
		compare(t, got.Type, want.Type)
	}
}
