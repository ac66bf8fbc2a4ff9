package scenario

import (
	"slices"
	"testing"
	"time"
)

func TestModelAcceptsOnlyWhatMayHaveHappened(t *testing.T) {
	const day = 20 * time.Second
	m := newModel(day)
	m.expiring = true
	m.set("/users/sure", "old", time.Now())
	m.set("/users/torn", "old", time.Now())
	m.suspect("/users/torn", func(got string) bool { return partlyWritten(got, "old", "old+new") })
	m.set("/s3/temp/young", "old", time.Now().Add(time.Hour))
	m.set("/s3/temp/due", "old", time.Now().Add(-2*day))
	for name, want := range map[string][]string{
		"/users/never":   {absent},
		"/users/sure":    {"old"},
		"/users/torn":    {"old", "old+", "old+new"},
		"/s3/temp/young": {"old"},
		"/s3/temp/due":   {absent, "old"},
	} {
		got := filter([]string{absent, "", "ol", "old", "old+", "old\x00", "old+new", "old+new+new"}, m.at(name).accepts)
		if !slices.Equal(got, want) {
			t.Errorf("%s accepts %q, want %q", name, got, want)
		}
	}
}
