package arguments

import (
	"flag"
	"reflect"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ParseDuration is dfs.ParseDuration.
func ParseDuration(text string) (time.Duration, error) { return dfs.ParseDuration(text) }

// Duration is a flag that takes a duration, for both flag packages. A flag that is declared with
// DurationVar becomes one before the command line is read: see AsDuration.
type Duration time.Duration

// AsDuration returns the value of a duration flag of either flag package as a Duration that sets
// the same variable. For any other value, ok is false.
func AsDuration(value flag.Value) (_ *Duration, ok bool) {
	switch value := value.(type) {
	case interface{ Type() string }: // of pflag
		ok = value.Type() == "duration"
	case flag.Getter:
		_, ok = value.Get().(time.Duration)
	}
	// In both packages, value is the pointer to the flag's variable. Its type is not exported, so only reflection
	// can convert it.
	pointer := reflect.ValueOf(value)
	wanted := reflect.TypeFor[*Duration]()
	if !ok || !pointer.CanConvert(wanted) {
		return nil, false
	}
	return pointer.Convert(wanted).Interface().(*Duration), true
}

// Set is ParseDuration.
func (f *Duration) Set(text string) error {
	d, err := ParseDuration(text)
	*f = Duration(d)
	return err
}

func (f *Duration) String() string { return time.Duration(*f).String() }

// Get returns a time.Duration.
func (f *Duration) Get() any { return time.Duration(*f) }

// Type names the kind of value in the help.
func (f *Duration) Type() string { return "duration" }
