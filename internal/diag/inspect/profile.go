package inspect

import (
	"bytes"
	"context"
	"runtime"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxProfiles    = 2         // at a time
	cpuProfile     = "profile" // pprof's name for it
	defaultCPUTime = 10 * time.Second
)

// Profile is a profile that somebody asks for.
type Profile struct {
	name string
	text bool          // for people, not in the format of pprof
	gc   bool          // collect garbage first, so that it shows the live heap of now
	Time time.Duration // for how long the CPU profile samples; 0 for the others
}

// ParseProfile reads the name and the parameters that 'go tool pprof' knows. Errors:
// dfs.NotFound, dfs.Invalid.
func ParseProfile(name string, query protocol.Query) (Profile, error) {
	p := Profile{name: name}
	seconds := query.Get(protocol.QuerySeconds)
	debug := query.Get(protocol.QueryDebug)
	if gc := query.Get(protocol.QueryGC); gc != "" {
		p.gc = true
		if gc != "1" || name != "heap" {
			return p, dfs.Errorf(dfs.Invalid, "only the profile heap takes gc, and only as gc=1")
		}
	}
	switch name {
	case "goroutine", "heap", "allocs", "threadcreate":
		p.text = debug == "1"
		// debug=2 is refused: the runtime would print the arguments of functions, and some of those are secret keys.
		validDebug := debug == "" || debug == "0" || debug == "1"
		if seconds != "" || !validDebug {
			return p, dfs.Errorf(dfs.Invalid, "the profile %s takes debug=1 for text, and nothing else", name)
		}
		return p, nil
	case cpuProfile:
		p.Time = defaultCPUTime
		if seconds != "" {
			count, _ := strconv.ParseUint(seconds, 10, 16) // an error gives a value that is refused below
			p.Time = time.Duration(count) * time.Second
		}
		if debug != "" || p.Time < time.Second || p.Time > dfs.MaxProfileTime {
			return p, dfs.Errorf(dfs.Invalid, "the CPU profile takes seconds=1 to %.0f, and nothing else", dfs.MaxProfileTime.Seconds())
		}
		return p, nil
	}
	return p, dfs.Errorf(dfs.NotFound, "there is no profile %.40q: choose goroutine, heap, allocs, threadcreate, or profile for CPU time", name)
}

// ContentType is that of the profile.
func (p Profile) ContentType() string {
	if p.text {
		return protocol.PlainText
	}
	return "application/octet-stream"
}

// Profile takes a profile and returns it. A profile holds names of functions and counts, but none of the data that
// the functions work on. Errors: dfs.OverLimit, dfs.Conflict, dfs.Unavailable when ctx ends.
func (i *Inspector) Profile(ctx context.Context, p Profile) ([]byte, error) {
	select {
	case i.profiles <- struct{}{}:
		defer func() { <-i.profiles }()
	default:
		return nil, dfs.Errorf(dfs.OverLimit, "%d profiles are being taken; try again", maxProfiles)
	}
	if p.name == cpuProfile {
		return profileCPU(ctx, p.Time)
	}
	if p.gc {
		runtime.GC()
	}
	var content bytes.Buffer
	debug := 0
	if p.text {
		debug = 1
	}
	if err := pprof.Lookup(p.name).WriteTo(&content, debug); err != nil {
		return nil, dfs.Errorf(dfs.Internal, "the profile %s cannot be written: %w", p.name, err)
	}
	return content.Bytes(), nil
}

func profileCPU(ctx context.Context, duration time.Duration) ([]byte, error) {
	var content bytes.Buffer
	if err := pprof.StartCPUProfile(&content); err != nil {
		return nil, dfs.Errorf(dfs.Conflict, "another CPU profile is being taken (%w); try again when that is done", err)
	}
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
	pprof.StopCPUProfile()
	if ctx.Err() != nil {
		return nil, dfs.Errorf(dfs.Unavailable, "the profile was interrupted: %w", ctx.Err())
	}
	return content.Bytes(), nil
}
