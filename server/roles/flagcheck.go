package roles

import (
	"flag"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// adapt makes a flag read durations as every subcommand does, and notice a list that is
// given twice.
func (f *daemonFlags) adapt(one *flag.Flag) {
	if duration, ok := arguments.AsDuration(one.Value); ok {
		one.Value = duration
	} else if slices.Contains(f.settings.Lists, one.Name) {
		one.Value = &arguments.Text{Value: one.Value}
	}
}

// checkGiven refuses values that make no sense for any flag: an empty string, a negative number, and zero. Zero is
// allowed for the flags in zeroIsOff, where it means "off". Defaults are not checked.
func (f *daemonFlags) checkGiven(zeroIsOff ...string) (err error) {
	f.VisitAll(func(given *flag.Flag) {
		setting := f.settings.Set.Lookup(given.Name)
		getter, plain := given.Value.(flag.Getter) // any other kind has validated its value in Set
		if err != nil || !plain || setting == nil || !setting.Changed {
			return
		}
		sign, text := 1, given.Value.String() // a value of any other type passes
		switch value := getter.Get().(type) {
		case string:
			if strings.TrimSpace(value) == "" {
				err = arguments.Empty("-" + given.Name)
			}
			return
		case time.Duration:
			sign = compare(value, 0)
		case int:
			sign = compare(value, 0)
		case uint64:
			sign = compare(value, 0)
		case arguments.Size:
			if sign = compare(value, 0); sign == 0 {
				text = "0"
			}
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

func compare[T int | uint64 | time.Duration | arguments.Size](a, b T) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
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

// checkListen reads an address to listen on: with a host or without.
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
