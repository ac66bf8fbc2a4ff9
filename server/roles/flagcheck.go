package roles

import (
	"cmp"
	"flag"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// adapt wraps the value of a flag. A duration flag then accepts the same syntax as in every other subcommand, and a
// list flag records whether it was given more than once.
func (f *daemonFlags) adapt(defined *flag.Flag) {
	if duration, ok := arguments.AsDuration(defined.Value); ok {
		defined.Value = duration
	} else if slices.Contains(f.settings.Lists, defined.Name) {
		defined.Value = &arguments.Text{Value: defined.Value}
	}
}

// checkGiven refuses values that make no sense for any flag: an empty string, a negative number, and zero. Zero is
// allowed for the flags in zeroIsOff, where it means "off". Defaults are not checked.
func (f *daemonFlags) checkGiven(zeroIsOff ...string) (err error) {
	f.VisitAll(func(given *flag.Flag) {
		setting := f.settings.Set.Lookup(given.Name)
		isSet := setting != nil && setting.Changed
		if err != nil || !isSet {
			return
		}
		getter, ok := given.Value.(flag.Getter)
		if !ok {
			return // any other kind of value has validated itself in Set
		}
		text := given.Value.String()
		sign := 1 // so that a value of a type that is not listed below passes
		switch value := getter.Get().(type) {
		case string:
			if strings.TrimSpace(value) == "" {
				err = arguments.Empty("-" + given.Name)
			}
			return
		case time.Duration:
			sign = cmp.Compare(value, 0)
		case int:
			sign = cmp.Compare(value, 0)
		case uint64:
			sign = cmp.Compare(value, 0)
		case arguments.Size:
			sign = cmp.Compare(value, 0)
		}
		switch {
		case sign < 0:
			err = arguments.Errorf("-%s cannot be %s: it must not be below zero", given.Name, text)
		case sign == 0 && !slices.Contains(zeroIsOff, given.Name):
			err = arguments.Errorf("-%s cannot be 0: it must be above zero", given.Name)
		}
	})
	return err
}

// CheckEach calls check on each value of a flag, and skips empty values. The error names the flag.
func CheckEach[T any](name string, check func(string) (T, error), values ...string) error {
	for _, value := range values {
		if value == "" {
			continue
		}
		if _, err := check(value); err != nil {
			return arguments.Errorf("%s: %s", name, err)
		}
	}
	return nil
}

// checkListen validates a listen address, [HOST]:PORT. It returns the address as well, to fit CheckEach.
func checkListen(addr string) (string, error) {
	_, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "%.120q is not an address to listen on: write it like :9000 or 10.0.0.1:9000", addr)
	}
	return addr, nil
}
