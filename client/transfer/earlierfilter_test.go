package transfer

import (
	"strings"
	"testing"
)

func TestChangedResultsAreNoticed(t *testing.T) {
	const tree = "a.log keep.log conf/ conf/local.ini app/ app/conf/ app/conf/local.ini"
	for _, test := range []struct {
		filter Filter
		want   string
	}{
		{Filter{}, ""},
		{Filter{Exclude: []string{"*.log", "conf/"}}, ""},
		{Filter{Exclude: []string{"/conf/local.ini"}}, ""},
		{Filter{Exclude: []string{"**/conf/local.ini"}}, ""},
		{Filter{Exclude: []string{"app/conf"}}, ""},
		{Filter{Rules: []Rule{{"keep.log", true}, {"*.log", false}}}, ""},
		{Filter{Exclude: []string{"conf/local.ini"}}, `leave out "app/conf/local.ini"`},
		{Filter{Include: []string{"conf/*.ini"}}, `select "app/conf/local.ini"`},
		{Filter{Include: []string{"*.log", "app"}}, `select "app/conf/local.ini"`},
		{Filter{Exclude: []string{"app**ini"}}, `leave out "app/conf/local.ini"`},
		{Filter{Rules: []Rule{{"*.ini", true}, {"keep.log", true}, {"*.log", false}}}, `select "keep.log"`},
	} {
		m, err := newMatcher(test.filter)
		if err != nil {
			t.Fatal(err)
		}
		for key := range strings.FieldsSeq(tree) {
			m.excludes(strings.CutSuffix(key, "/"))
		}
		got := m.changedResult()
		if (got == nil) != (test.want == "") || got != nil && !strings.Contains(got.Error(), test.want) {
			t.Errorf("%+v: got %v, want %q", test.filter, got, test.want)
		}
	}
}
