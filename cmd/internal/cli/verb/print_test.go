package verb

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// Names from elsewhere must not play with the terminal in JSON, either, and stay
// what they are for whoever decodes them.
func TestJSONIsPrintable(t *testing.T) {
	names := []string{
		"plain", "häßlich", "文件", "a\u202eb", "a\u2028b", "zero\u200bwidth", "c1\u009b2J", "del\x7f", "tag\U000e0041", `back\slash`, `"quoted" <&>`, "\U0001f600",
	}
	var out bytes.Buffer
	if err := (&Run{Stdout: &out}).PrintJSON(names); err != nil {
		t.Fatal(err)
	}
	for _, r := range []string{"\u202e", "\u2028", "\u200b", "\u009b", "\x7f", "\U000e0041"} {
		if strings.Contains(out.String(), r) {
			t.Errorf("%q is printed as it is", r)
		}
	}
	for _, name := range []string{"häßlich", "文件", "<&>", "\U0001f600"} {
		if !strings.Contains(out.String(), name) {
			t.Errorf("%q is not printed as it is", name)
		}
	}
	var got []string
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || !reflect.DeepEqual(got, names) {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestPlainTime: nobody is told of contexts.
func TestPlainTime(t *testing.T) {
	var said bytes.Buffer
	r := &Run{Name: "dfs", Stderr: &said}
	r.Complain(fmt.Errorf("http://host1:8000: %w", context.DeadlineExceeded))
	if said.String() != "dfs: http://host1:8000: timed out\n" {
		t.Errorf("got %q", said.String())
	}
}

func TestOneWhoNamesNoClusterIsToldToLogIn(t *testing.T) {
	const (
		first   = "http://localhost:8000: connection refused"
		others  = "http://localhost:8001: connection refused; http://localhost:8002: connection refused"
		refused = "no NameNode responded in time (" + first + "; " + others + ")"
	)
	for _, c := range []struct {
		nameNodes, failure string
		advised            bool
	}{
		{arguments.DefaultNameNodes, refused, true},
		{arguments.DefaultNameNodes, "(http://localhost:8000 is not a NameNode (it responded 404 Not Found); " + others + ")", true},
		{arguments.DefaultNameNodes, "(http://localhost:8000: no NameNode is the leader at the moment; " + others + ")", false},
		{"http://localhost:8000", refused, false},
		{arguments.DefaultNameNodes, "the NameNode did not respond (https://host1:8000: connection refused)", false}, // of a login
		{arguments.DefaultNameNodes, "/a does not exist", false},
	} {
		var printed strings.Builder
		r := Run{NameNodes: c.nameNodes, Stderr: &printed}
		r.Notice(c.failure)
		r.Complain(errors.New(c.failure))
		if n := strings.Count(printed.String(), "dfs login"); c.advised && n != 2 || !c.advised && n != 0 {
			t.Errorf("%+v: %s", c, &printed)
		}
	}

	var printed strings.Builder
	r := Run{NameNodes: arguments.DefaultNameNodes, Stderr: &printed}
	r.Notice("no NameNode responds yet (" + first + ")")
	if strings.Contains(printed.String(), "dfs login") {
		t.Errorf("while a new leader replays its log: %s", &printed)
	}
	r.Complain(errors.New("the NameNode did not respond (" + first + ")"))
	if !strings.Contains(printed.String(), "dfs login") {
		t.Errorf("after 'dfs status', which names only its first failure: %s", &printed)
	}
}
