package iam

import (
	"strings"
	"testing"
)

func TestASyntaxErrorNamesItsLine(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"Statement\": [\n{},\n]\n}":       "line 3 has a comma too many",
		"{\"Statement\": [],\n\n}":             "line 1 has a comma too many",
		"{\n\"Id\": \"a\"\n\"Statement\": []}": "in line 3, invalid character",
		"{\n\"Statement\": [\n":                "in line 2, unexpected end",
		"":                                     "in line 1, unexpected end",
	} {
		for _, check := range []func(string) error{CheckNewBucketPolicy, CheckNewKeyPolicy, CheckSessionPolicy} {
			if err := check(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: %v; want %q", text, err, want)
			}
		}
	}
}
