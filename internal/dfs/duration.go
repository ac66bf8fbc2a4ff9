package dfs

import (
	"math/big"
	"strings"
	"time"
)

// ParseDuration reads a duration or an age: all that time.ParseDuration reads, and 30d, 2w, 1d12h,
// "3 minutes" or "2 days ago". A day is 24 hours, a month (mo) 30 days, and a year 365. The result
// is negative only after a minus sign. Errors: Invalid.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	rest := strings.TrimSuffix(strings.TrimSpace(text), " ago")
	rest, negative := strings.CutPrefix(rest, "-")
	if !negative {
		rest = strings.TrimPrefix(rest, "+")
	}
	if rest == "0" { // the only number that needs no unit
		return 0, nil
	}
	sum := new(big.Int)
	for {
		number, name, after := CutQuantity(rest)
		unit := durationUnit(strings.ToLower(name))
		switch {
		case number != nil && name == "" && after == "":
			return 0, Errorf(Invalid, "%.40q needs a unit: write it like 90s, 15m, 24h or 30d", text)
		case number != nil && name == "M":
			return 0, Errorf(Invalid, "M in %.40q could mean minutes or months: write m or mo", text)
		case number == nil || unit == 0:
			return 0, Errorf(Invalid, "%.40q is not a duration: write it like 90s, 15m, 24h or 30d", text)
		}
		sum.Add(sum, Scale(number, int64(unit)))
		if after == "" {
			break
		}
		rest = after
	}
	if !sum.IsInt64() {
		return 0, Errorf(Invalid, "%.40q is too long: the longest duration is 292 years", text)
	}
	if negative {
		sum.Neg(sum)
	}
	return time.Duration(sum.Int64()), nil
}

// durationUnit returns the length of a unit in lower case, 0 for an unknown one.
func durationUnit(name string) time.Duration {
	const day = 24 * time.Hour
	switch name {
	case "ns":
		return time.Nanosecond
	case "us", "µs", "μs": // the micro sign, and the Greek letter
		return time.Microsecond
	case "ms":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return day
	case "w", "week", "weeks":
		return 7 * day
	case "mo", "month", "months":
		return 30 * day
	case "y", "year", "years":
		return 365 * day
	}
	return 0
}
