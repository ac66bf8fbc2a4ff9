//go:build linux

package compare

import (
	"regexp"
	"strings"
)

// The tables name fields by the end of their name. They hold only what differs between two runs of
// one program, or is prose. A result that differs between two programs belongs in reasons_test.go.

// varyingFields must be there and have the same type, but their values are not compared.
var varyingFields = endsOfNames(
	// Prose.
	`reason`, `obstacle`, `help`, `meaning`, `loss`, `problem`, `error`, `(reasons|warnings|problems)\[\d+\]`, `Message`, `additionalMessage`,
	// Each release raises the feature level.
	`level`, `max_level`, `next`,
	// Numbers that follow the Raft log, in which the cluster's own commands come at any time.
	`inode`, `version`, `index`, `\w+_index`, `term`, `lag`, `elections`, `token`, `entries_since_snapshot`, `steps`, `(state|snapshot)_bytes`,
	`items\[\d+\]\.id`, `x-amz-(copy-source-)?version-id`, `[Vv]ersionId`, `version_id`, `sequencer`, `chunk`, `chunks\[\d+\]\.id`,
	// Random names and keys, and what is signed with them.
	`x-amz-request-id`, `x-amz-id-2`, `RequestId`, `HostId`, `(Next)?UploadId(Marker)?`, `ticket`, `cluster_id`, `file_system`,
	`ca`, `secret`, `believed\[\d+\]`, `datanodes\[\d+\]\.key`, `(CanonicalRequest|StringToSign)(Bytes)?`, `SignatureProvided`,
	// Measurements, and counters that a heartbeat brings late.
	`(fsync_\w+|clock_offset)_seconds`, `seconds`, `per_second`, `seconds_left`, `repairing`, `orphaned`, `queues\[\d+\]\.chunks`,
	`(read|written)_bytes`, `(data)?nodes\[\d+\]\.chunks`,
	// Space, which the logs and the indexes use too.
	`used`, `free`, `\w+_used`, `\w+_free`, `fits`, `held_back`, `raw_per_day`,
	// Any server can win an election.
	`leader`, `leader\.\w+`, `answered_by`, `node_id`, `follows`,
)

// transientFields come and go, so they are not compared at all, nor what lies below them.
var transientFields = regexp.MustCompile(`\.(` + strings.Join([]string{
	// Prose of any length.
	`advice`,
	// A busy machine causes these.
	`findings\[(leader_unstable|meta_dir_slow)[^]]*\]`,
	// Background work, which may not have run yet.
	`backup\.(at|\w+_index)`, `scrub`, `scrubbed_percent`, `reaches`, `certificates`, `server\.s3`,
	// The last heartbeat of a stopped server may be from before or after the time in which its NameNode ran.
	`server\.namenode`,
	// A connection is closed if the body of a refused request has not arrived yet.
	`connection`,
	// This is left out for a disk that has got no chunk.
	`disks\[\d+\]\.chunks`,
}, "|") + `)($|[.[])`)

// varyingText is masked wherever it stands in a value.
var varyingText = []struct {
	pattern *regexp.Regexp
	mask    string
}{
	{regexp.MustCompile(`20[2-8]\d-\d\d-\d\d[T ]\d\d:\d\d(:\d\d(\.\d+)?Z?)?`), "<time>"},
	{regexp.MustCompile(`\w{3}, \d\d \w{3} 20\d\d \d\d:\d\d:\d\d GMT`), "<time>"},
	{regexp.MustCompile(`0{16}[0-9a-f]{16}-\d+`), "<ETag made of an inode>"},
	// Which of these a command gives depends on the step at which its --timeout ends it.
	{regexp.MustCompile(`^(timeout|unavailable|unknown_outcome)$`), "<outage>"},
	{regexp.MustCompile(`^"(leader|voter)"$`), "<leader or voter>"},
}

func endsOfNames(ends ...string) *regexp.Regexp {
	return regexp.MustCompile(`\.(` + strings.Join(ends, "|") + `)$`)
}

func (f fields) mask(version string) {
	for name, value := range f {
		switch {
		case transientFields.MatchString(name):
			delete(f, name)
		case varyingFields.MatchString(name):
			f[name] = typeOf(name, value)
		default:
			for _, text := range varyingText {
				value = text.pattern.ReplaceAllString(value, text.mask)
			}
			f[name] = strings.ReplaceAll(value, version, "<version>")
		}
	}
}

var number = regexp.MustCompile(`^-?[\d.]+(e[-+]?\d+)?$`)

func typeOf(name, value string) string {
	switch {
	case !strings.HasPrefix(name, "json"):
		return "<text>"
	case value == "null":
		return value
	case number.MatchString(value):
		return "<number>"
	}
	return "<text>"
}
