package clusterconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func parse(name, text string) (string, error) {
	key, err := Lookup(name)
	if err != nil {
		return "", err
	}
	return key.Parse(text)
}

func TestValues(t *testing.T) {
	for _, row := range []struct{ key, text, want, rejection string }{
		{key: "trash-expiry", text: "720h", want: "30d"},
		{key: "trash-expiry", text: "1d12h", want: "36h"},
		{key: "trash-expiry", text: "90m", want: "1h30m"},
		{key: "trash-expiry", text: "10m", want: "10m"},
		{key: "reclaim-grace", text: "0s", want: "0"},
		{key: "audit-size", text: "1024MiB", want: "1GiB"},
		{key: "audit", text: "TRUE", want: "true"},
		{key: "audit", text: "on", want: "true"},
		{key: "audit", text: "Yes", want: "true"},
		{key: "audit", text: "OFF", want: "false"},
		{key: "audit", text: "no", want: "false"},
		{key: "s3-root", text: "/buckets/", want: "/buckets"},
		{key: "trash-expiry", text: "30", rejection: "needs a unit"},
		{key: "trash-expiry", text: "1M", rejection: "minutes or months"},
		{key: "trash-expiry", text: "0", rejection: "at least 1s"},
		{key: "trash-expiry", text: "-1d", rejection: "below zero"},
		{key: "trash-expiry", text: " ", rejection: "is empty"},
		{key: "trash-expiry", text: "300y", rejection: "too long"},
		{key: "upload-expiry", text: "999ms", rejection: "at least 1s"},
		{key: "forget-after", text: "1ms", rejection: "at least 1s"},
		{key: "forget-after", text: "0", want: "0"},
		{key: "chunk-size", text: "33MiB", rejection: "from 4MiB to 32MiB"},
		{key: "chunk-size", text: "4500KiB", rejection: "whole MiB"},
		{key: "backup-keep", text: "0", rejection: "from 1 to"},
		{key: "backup-keep", text: "7d", rejection: "not a whole number"},
		{key: "audit-size", text: "64", rejection: "at least 1MiB"},
		{key: "audit", text: "/var/log/a", rejection: "neither true nor false"},
		{key: "s3-cors-origins", text: "https://app.test/", rejection: "without a path"},
		{key: "s3-cors-origins", text: "app.test", rejection: "write origins"},
		{key: "s3-domain", text: "https://s3.example.com", rejection: "write a host name"},
		{key: "s3-region", text: "eu west", rejection: "like eu-west-1"},
		{key: "s3-root", text: "buckets", want: "/buckets"},
		{key: "s3-root", text: "s3://buckets", rejection: "empty"},
		{key: "s3-region", text: strings.Repeat("a", 256), rejection: "at most 255 bytes"},
		{key: "voters", text: "5", want: "5"},
		{key: "voters", text: "16", rejection: "from 1 to 15"},
		{key: "address", text: "Files.example.com, [FD00:0::1],10.0.0.100,files.example.com", want: "files.example.com,fd00::1,10.0.0.100"},
		{key: "address", text: "10.0.0.100/24", rejection: "prefix length"},
		{key: "address", text: "10.0.0.300", rejection: "neither a host name nor"},
		{key: "address", text: "a,", rejection: "neither a host name nor"},
		{key: "address", text: "0.0.0.0", rejection: "no client can connect"},
		{key: "address", text: "a,none", rejection: "part of a list"},
		{key: "address", text: "a,b,c,d,e,f,g,h,i", rejection: "at most 8"},
		{key: "rack", text: "a", rejection: "of each machine goes into its config file"},
		{key: "audit-file", text: "/a", rejection: "did you mean audit?"},
		{key: "namenode.trash_expiry", text: "1d", rejection: "did you mean trash-expiry?"},
	} {
		got, err := parse(row.key, row.text)
		if got != row.want || row.rejection != "" && (dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), row.rejection)) {
			t.Errorf("%s %.20q: %q, %v", row.key, row.text, got, err)
		}
	}
}

func TestEveryKeyIsComplete(t *testing.T) {
	for i, key := range Keys {
		if value, err := key.Validate(key.Default); value != key.Default || key.Help == "" || key.Meaning(key.Default) == "" {
			t.Errorf("%s needs a canonical default, a help text and a meaning: %q, %v", key.Name, value, err)
		}
		if i > 0 && Keys[i-1].Name >= key.Name {
			t.Errorf("%s is defined after %s", key.Name, Keys[i-1].Name)
		}
	}
}

// FuzzParse: a canonical value stays as it is.
func FuzzParse(f *testing.F) {
	for i, key := range Keys {
		f.Add(uint(i), key.Default)
	}
	f.Fuzz(func(t *testing.T, i uint, text string) {
		key := Keys[i%uint(len(Keys))]
		value, err := key.Parse(text)
		if err != nil && text != key.Default {
			return
		}
		if again, err := key.Parse(value); again != value || err != nil || text == key.Default && value != text {
			t.Errorf("%s %q is %q, and then %q: %v", key.Name, text, value, again, err)
		}
	})
}

// report has the servers a, b and c say something about a key: a value, "" for none, "down" for
// nothing, or "gone" for one that has left.
func report(t Table, key *Key, values ...string) Table {
	reports := make(map[Node]*health.LocalSettings)
	var present []string
	for i, value := range values {
		id := string(rune('a' + i))
		if value != "gone" {
			present = append(present, id)
		}
		if value != "down" && value != "gone" {
			local := new(health.LocalSettings)
			key.Declare(local, value)
			reports[Node{NameNode, id}], reports[Node{Server, id}] = local, local
		}
	}
	return t.Update(reports, func(node Node) bool { return slices.Contains(present, node.ID) }).Inherit(t)
}

func TestTheValueThatDeletesLeastApplies(t *testing.T) {
	for _, row := range []struct {
		key     *Key
		cluster string
		files   []string
		want    string
		differs bool
	}{
		{TrashExpiry, "", []string{"", ""}, "1d", false},
		{TrashExpiry, "", []string{"30d", "720h"}, "30d", false},
		{TrashExpiry, "", []string{"30d", "30d", ""}, "30d", true},
		{TrashExpiry, "", []string{"1h", "1h", ""}, "1d", true},
		{TrashExpiry, "", []string{"1h", "1h", "down"}, "1h", false},
		{TrashExpiry, "1h", []string{"", ""}, "1h", false},
		{TrashExpiry, "1h", []string{"7d", ""}, "7d", true},
		{TrashExpiry, "30d", []string{"7d", ""}, "30d", true},
		{ForgetAfter, "30d", []string{"0"}, "0", true},
		{FinalizeAfter, "", []string{"0", ""}, "0", true},
		{ReclaimGrace, "", []string{"0", ""}, "1m", true},
		{BackupKeep, "", []string{"9", "100"}, "100", true},
		{AuditSize, "", []string{"1GiB", "900MiB"}, "1GiB", true},
		{Audit, "false", []string{"true", ""}, "true", true},
		{GatewayAudit, "", []string{"true", ""}, "true", true},
		{Balance, "", []string{"", "false"}, "false", true},
		{S3Root, "", []string{"", "/b", "/b"}, "/b", true},
	} {
		table := report(Table{}.Set(row.key, row.cluster, false), row.key, row.files...)
		s := table.Resolve(row.key)
		if s.Value != row.want || s.Differs != row.differs {
			t.Errorf("%s, %q in the cluster, %q in files: %+v", row.key.Name, row.cluster, row.files, s)
		}
		override := strings.HasSuffix(s.CommandFor(s.Value), "--override-files")
		if after := report(table.Set(row.key, s.Value, override), row.key, row.files...).Resolve(row.key); after.Differs || after.Value != s.Value {
			t.Errorf("%q does not end the difference: %+v", s.CommandFor(s.Value), after)
		}
	}
}

func TestAServerWithoutAVoteCounts(t *testing.T) {
	local := new(health.LocalSettings)
	TrashExpiry.Declare(local, "120d")
	table := Table{}.Set(TrashExpiry, "40d", false).Update(map[Node]*health.LocalSettings{{Server, "spare"}: local}, func(Node) bool { return true })
	if s := table.Resolve(TrashExpiry); s.Value != "120d" || !s.Differs {
		t.Errorf("%+v", s)
	}
}

func TestNoValueIsShortenedByOmission(t *testing.T) {
	var table Table
	for i, step := range []struct {
		set   string // "unset", or a value that overrides the files
		files []string
		want  string
	}{
		{"", []string{"30d", "30d", "30d"}, "30d"},
		{"", []string{"down", "7d", "7d"}, "30d"},
		{"", []string{"7d", "7d", "7d"}, "7d"},
		{"", []string{"gone", "", ""}, "7d"},
		{"unset", []string{"gone", "", ""}, "1d"},
		{"", []string{"gone", "9d", ""}, "9d"},
		{"2h", []string{"gone", "9d", ""}, "2h"},
		{"", []string{"gone", "10d", ""}, "10d"},
		{"3h", []string{"gone", "10d", ""}, "3h"},
		{"unset", []string{"gone", "10d", ""}, "10d"},
	} {
		if step.set != "" {
			table = table.Set(TrashExpiry, strings.TrimPrefix(step.set, "unset"), true)
		}
		table = report(table, TrashExpiry, step.files...)
		if s := table.Resolve(TrashExpiry); s.Value != step.want {
			t.Fatalf("step %d: %+v; want %s", i, s, step.want)
		}
	}
}

func TestASettingThatIsPerServer(t *testing.T) {
	own := &health.LocalSettings{Values: []health.SettingValue{{Key: "s3-region", Value: "own"}}}
	table := report(nil, S3Region, "own", "")
	for _, row := range []struct {
		table Table
		a, b  string
	}{{table, "own", None}, {table.Set(S3Region, "all", false), "own", "all"}, {table.Set(S3Region, "all", true), "all", "all"}} {
		all := row.table.ResolveAll()
		if a, b := S3Region.ValueOn("a", own, all), S3Region.ValueOn("b", new(health.LocalSettings), all); a != row.a || b != row.b {
			t.Errorf("%s and %s; want %s and %s", a, b, row.a, row.b)
		}
	}
}
