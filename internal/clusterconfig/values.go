package clusterconfig

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// None is the value of a text that is empty.
const None = "none"

const (
	day          = 24 * time.Hour
	maxCount     = 1_000_000
	maxVoters    = 15 // the bound of a Raft group
	minAuditSize = 1 << 20
)

type kind int

const (
	duration kind = iota
	size
	count
	boolean
	word
	hostName
	hostList
	directory
	origins
)

var (
	wordPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
	hostPattern = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?)*$`)
)

// Parse returns the canonical form of a value that an operator gives to the cluster. Errors: dfs.Invalid.
func (k *Key) Parse(text string) (string, error) {
	value, err := k.canonical(text)
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "%s cannot be set: %s", k.Name, dfs.MessageOf(err))
	}
	problem := ""
	switch n := k.Number(value); {
	case k.kind == duration && time.Duration(n) < k.least && (n != 0 || !k.zeroIsOff):
		problem = "it must be at least " + formatDuration(k.least)
	case k == ChunkSize && !dfs.IsClusterChunkSize(n):
		problem = "it must be whole MiB, from " + formatSize(dfs.DefaultChunkSize) + " to " + formatSize(dfs.MaxClusterChunkSize)
	case k.kind == size && n < minAuditSize:
		problem = "it must be at least " + formatSize(minAuditSize)
	case k.kind == count && (n < 1 || n > cmp.Or(k.most, maxCount)):
		problem = "it must be from 1 to " + strconv.FormatInt(cmp.Or(k.most, maxCount), 10)
	case k.kind == word && !wordPattern.MatchString(value):
		problem = "write it like eu-west-1, or none"
	case k.kind == hostName && !hostPattern.MatchString(value):
		problem = "write a host name like s3.example.com, without a port, or none"
	case k.kind == origins && value != None && !areOrigins(value):
		problem = "write origins like https://app.example.com,https://*.example.org, without a path; or '*' for all, or none"
	case k.kind == directory && !strings.HasPrefix(text, "/"):
		problem = "write a path that begins with /"
	default:
		return value, nil
	}
	return "", dfs.Errorf(dfs.Invalid, "%s cannot be %.60q: %s", k.Name, text, problem)
}

// areOrigins accepts a comma-separated list of what dfs.IsOriginPattern does.
func areOrigins(list string) bool {
	for origin := range strings.SplitSeq(list, ",") {
		if !dfs.IsOriginPattern(origin) {
			return false
		}
	}
	return true
}

// canonical returns the one way to write a value, so that 48h equals 2d.
func (k *Key) canonical(text string) (string, error) {
	if len(text) > dfs.MaxConfigValue {
		return "", dfs.Errorf(dfs.Invalid, "a value has at most %d bytes", dfs.MaxConfigValue)
	}
	if strings.TrimSpace(text) == "" {
		return "", dfs.Errorf(dfs.Invalid, "the value is empty; 'dfs admin config unset %s' removes it", k.Name)
	}
	switch k.kind {
	case duration:
		d, err := dfs.ParseDuration(text)
		if err == nil && d < 0 {
			return "", dfs.Errorf(dfs.Invalid, "%.40q is below zero", text)
		}
		return formatDuration(d), err
	case size:
		bytes, err := dfs.ParseSize(text)
		return formatSize(bytes), err
	case count:
		n, err := strconv.ParseUint(text, 10, 63)
		if err != nil {
			return "", dfs.Errorf(dfs.Invalid, "%.40q is not a whole number above zero", text)
		}
		return strconv.FormatUint(n, 10), nil
	case boolean:
		switch strings.ToLower(text) {
		case "on", "yes":
			return "true", nil
		case "off", "no":
			return "false", nil
		}
		yes, err := strconv.ParseBool(text)
		if err != nil {
			return "", dfs.Errorf(dfs.Invalid, "%.40q is neither true nor false", text)
		}
		return strconv.FormatBool(yes), nil
	case hostList:
		return canonicalHosts(text)
	case directory:
		path, err := dfs.ParsePath(text)
		return path.String(), err
	case origins:
		text = strings.ToLower(strings.ReplaceAll(text, " ", ""))
	}
	if dfs.Printable(text) != text {
		return "", dfs.Errorf(dfs.Invalid, "%.40q has characters that cannot be printed", text)
	}
	return text, nil
}

// Number returns a canonical value as nanoseconds, bytes, a count, or 1 for true; 0 for a text.
func (k *Key) Number(value string) int64 {
	// A canonical value has no errors.
	switch k.kind {
	case duration:
		d, _ := dfs.ParseDuration(value)
		return int64(d)
	case size, count:
		n, _ := dfs.ParseSize(value)
		return n
	case boolean:
		if value == "true" {
			return 1
		}
	}
	return 0
}

// Declare adds a value to the local settings of a node, unless the key cannot have it.
func (k *Key) Declare(local *health.LocalSettings, text string) {
	if value, err := k.canonical(text); err == nil {
		local.Values = append(local.Values, health.SettingValue{Key: k.Name, Value: value})
	}
}

func formatDuration(d time.Duration) string {
	switch {
	case d == 0:
		return "0"
	case d%day == 0:
		return strconv.FormatInt(int64(d/day), 10) + "d"
	case d%time.Hour == 0:
		return strings.TrimSuffix(d.String(), "0m0s")
	case d%time.Minute == 0:
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}

func formatSize(bytes int64) string {
	unit := ""
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if bytes == 0 || bytes%1024 != 0 {
			break
		}
		bytes, unit = bytes/1024, next
	}
	return strconv.FormatInt(bytes, 10) + unit
}
