package arguments

import (
	"flag"
	"os"
	"strings"
)

// Empty is the error for a flag, or a variable ("$NAME"), without a value. An empty value is never the
// default: it is what a script passes when its own variable is not set.
func Empty(name string) error {
	if strings.HasPrefix(name, "$") {
		return Errorf("%s is empty: give it a value, or unset it", name)
	}
	return Errorf("%s is empty: give it a value, or leave it out", name)
}

// LookupEnv is os.LookupEnv without the carriage return that a file of variables saved on Windows
// leaves at the end of each value.
func LookupEnv(name string) (value string, set bool) {
	value, set = os.LookupEnv(name)
	return strings.TrimSuffix(value, "\r"), set
}

// Text wraps the value of a string flag of either flag package, and notices when a later value
// replaces an earlier one.
type Text struct {
	flag.Value
	set, repeated bool
}

// Set keeps the last value.
func (t *Text) Set(text string) error {
	if t.set && t.String() != text {
		t.repeated = true
	}
	t.set = true
	return t.Value.Set(text)
}

// Repeated tells whether the flag was given several times with different values.
func (t *Text) Repeated() bool { return t.repeated }

// Get is part of flag.Getter.
func (t *Text) Get() any { return t.String() }

// Type names the kind of value in the help.
func (t *Text) Type() string { return "string" }
