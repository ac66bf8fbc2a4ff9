package admin_test

import (
	"reflect"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// What the servers answer is passed on whole, and looks the same as JSON.
func TestResultsAreThoseOfTheProtocol(t *testing.T) {
	for _, pair := range []struct{ result, answer any }{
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
		compare(t, reflect.TypeOf(pair.result), reflect.TypeOf(pair.answer))
	}
}

// compare goes through two types in step. Texts are plain strings in a result,
// whatever type they have inside.
func compare(t *testing.T, result, answer reflect.Type) {
	t.Helper()
	if result.Kind() == reflect.Slice && answer.Kind() == reflect.Slice {
		result, answer = result.Elem(), answer.Elem()
	}
	if result == reflect.TypeFor[client.Attributes]() {
		result = result.Field(0).Type
	}
	if result.Kind() != reflect.Struct || result == answer {
		if result != answer && result.Kind() != reflect.String {
			t.Errorf("%s stands for %s", result, answer)
		}
		return
	}
	if result.NumField() != answer.NumField() {
		t.Errorf("%s has %d fields, %s has %d", result, result.NumField(), answer, answer.NumField())
		return
	}
	for i := range result.NumField() {
		got, want := result.Field(i), answer.Field(i)
		if got.Name != want.Name || got.Tag.Get("json") != want.Tag.Get("json") {
			t.Errorf("%s.%s is %q, not %q as %s.%s", result, got.Name, got.Tag.Get("json"), want.Tag.Get("json"), answer, want.Name)
		}
		compare(t, got.Type, want.Type)
	}
}
