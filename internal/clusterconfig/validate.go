package clusterconfig

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// None is the value that leaves a textual setting empty.
const None = "none"

const (
	day       = 24 * time.Hour
	second    = int64(time.Second)
	mebibyte  = 1 << 20
	maxCount  = 1_000_000
	maxVoters = 15 // the bound of a Raft group
)

// kind is the syntax of a value. Its text stands for the value in the help of a flag.
type kind string

const (
	duration  kind = "duration"
	size      kind = "size"
	count     kind = "number"
	boolean   kind = "bool"
	region    kind = "REGION"
	hostName  kind = "DOMAIN"
	hostList  kind = "HOSTS"
	directory kind = "DIRECTORY"
	origins   kind = "ORIGINS"
)

var (
	regionPattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
	hostPattern   = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]*[A-Za-z0-9])?)*$`)
)

// Parse is Validate with an error that names the setting.
func (k *Key) Parse(text string) (string, error) {
	if strings.TrimSpace(text) == "" {
		return "", dfs.Errorf(dfs.Invalid, "%[1]s cannot be set: the value is empty; 'dfs admin config unset %[1]s' removes it", k.Name)
	}
	value, err := k.Validate(text)
	if err != nil {
		return "", dfs.Errorf(dfs.Invalid, "%s cannot be set: %s", k.Name, dfs.MessageOf(err))
	}
	return value, nil
}

// Validate returns the canonical form of a value that an operator gives, be it to the cluster, in a flag
// or in a file. Errors: dfs.Invalid.
func (k *Key) Validate(text string) (string, error) {
	value, err := k.canonical(text)
	if err != nil {
		return "", err
	}
	problem := ""
	switch n := k.Number(value); {
	case n == 0 && k.zeroIsOff: // valid whatever the bounds are
	case k == ChunkSize && !dfs.IsClusterChunkSize(n):
		problem = "it must be whole MiB, from " + k.format(k.least) + " to " + k.format(k.most)
	case k.most != 0 && (n < k.least || n > k.most):
		problem = "it must be from " + k.format(k.least) + " to " + k.format(k.most)
	case n < k.least:
		problem = "it must be at least " + k.format(k.least)
	case k.kind == region && !regionPattern.MatchString(value):
		problem = "write it like eu-west-1, or none"
	case k.kind == hostName && !hostPattern.MatchString(value):
		problem = "write a host name like s3.example.com, without a port, or none"
	case k.kind == origins && value != None && !areOrigins(value):
		problem = "write origins like https://app.example.com,https://*.example.org, without a path; or '*' for all, or none"
	}
	if problem != "" {
		return "", dfs.Errorf(dfs.Invalid, "%s", problem)
	}
	return value, nil
}

// areOrigins tells whether each item of a comma-separated list is an origin pattern.
func areOrigins(list string) bool {
	for origin := range strings.SplitSeq(list, ",") {
		if !dfs.IsOriginPattern(origin) {
			return false
		}
	}
	return true
}

// canonical returns the one way to write a value, so that 48h equals 2d. It checks no bounds, because
// it also reads what other versions have stored or reported.
func (k *Key) canonical(text string) (string, error) {
	if len(text) > dfs.MaxConfigValue {
		return "", dfs.Errorf(dfs.Invalid, "a value has at most %d bytes", dfs.MaxConfigValue)
	}
	if strings.TrimSpace(text) == "" {
		return "", dfs.Errorf(dfs.Invalid, "the value is empty")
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

// Declare adds a value, in canonical form, to the local settings of a node. It ignores a malformed value.
func (k *Key) Declare(local *health.LocalSettings, text string) {
	if value, err := k.canonical(text); err == nil {
		local.Values = append(local.Values, health.SettingValue{Key: k.Name, Value: value})
	}
}

// format is the reverse of Number.
func (k *Key) format(n int64) string {
	switch k.kind {
	case duration:
		return formatDuration(time.Duration(n))
	case size:
		return formatSize(n)
	}
	return strconv.FormatInt(n, 10)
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
		bytes /= 1024
		unit = next
	}
	return strconv.FormatInt(bytes, 10) + unit
}
