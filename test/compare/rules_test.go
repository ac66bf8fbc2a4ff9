//go:build linux

package compare

import (
	"slices"
	"testing"
)

func TestWhatCountsAsADifference(t *testing.T) {
	const ok = "HTTP/1.1 200 OK\r\n"
	printed := func(text string) result { return result{stdout: text} }
	for _, c := range []struct {
		name          string
		before, after result
		want          []string
	}{
		{"exit code", result{}, result{exit: 1}, []string{"exit: 0 -> 1"}},
		{"error code", result{stderr: "dfs: no (timeout)\n"}, result{stderr: "dfs: no (conflict)\n"}, []string{"error: <outage> -> conflict"}},
		{"message", result{stderr: "dfs: no (conflict)\n"}, result{stderr: "dfs: never (conflict)\n"}, nil},
		{"text", printed("a\nb\n"), printed("a\nb"), []string{`text[1]: "b\n" -> "b"`}},
		{"time", printed("at 2027-01-04T10:00:00.5Z"), printed("at 2027-01-05T11:00:01Z"), nil},
		{"renamed key", printed(`{"a":1}`), printed(`{"b":1}`), []string{"json.a: 1 -> absent", "json.b: absent -> 1"}},
		{"empty list", printed(`{"a":[]}`), printed(`{"a":null}`), []string{"json.a: [] -> null"}},
		{"lines of JSON", printed("{}\n{\"a\":1}\n"), printed("{}\n{\"a\":2}\n"), []string{"json[1].a: 1 -> 2"}},
		{"varying value", printed(`{"inode":1}`), printed(`{"inode":2}`), nil},
		{"its type", printed(`{"inode":1}`), printed(`{"inode":"1"}`), []string{"json.inode: <number> -> <text>"}},
		{"its key", printed(`{"inode":1,"a":1}`), printed(`{"a":1}`), []string{"json.inode: <number> -> absent"}},
		{
			"one more finding", printed(`{"findings":[{"cause":"b"}]}`), printed(`{"findings":[{"cause":"a"},{"cause":"b"}]}`),
			[]string{`json.findings[a].cause: absent -> "a"`},
		},
		{"finding of a busy machine", printed(`{"findings":[]}`), printed(`{"findings":[{"cause":"leader_unstable"}]}`), nil},
		{"status", printed(ok + "\r\n"), printed("HTTP/1.1 501 Not Implemented\r\n\r\n<Error/>"), []string{"status: 200 OK -> 501 Not Implemented"}},
		{"header", printed(ok + "ETag: a\r\n\r\n"), printed(ok + "Etag: b\r\n\r\n"), []string{"header.etag: a -> b"}},
		{"XML", printed(ok + "\r\n<L><K>a</K><K>b</K></L>"), printed(ok + "\r\n<L><K>a</K></L>"), []string{`xml.L.K[1]: "b" -> absent`}},
	} {
		c.before.version, c.after.version = "1.0.0", "2.0.0"
		if got := changes(c.before.fields(), c.after.fields()); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestEachDifferenceNeedsAReasonAndEachReasonADifference(t *testing.T) {
	ls := line{section: "files", text: "dfs ls /"}
	differences := []difference{{ls, "exit: 0 -> 1"}, {ls, "json.a[0]: 1 -> 2"}}
	table := []reason{
		{"files: dfs ls *", "json.a[0]: * -> 2", "it was wrong"},
		{"s3: *", "exit: 0 -> 1", "another section"},
		{"*", "exit: 0", "only a part"},
		{"*", "exit: 0 -> 1", ""},
	}
	unexplained, unused := explain(differences, table)
	if !slices.Equal(unexplained, differences[:1]) || !slices.Equal(unused, table[1:]) {
		t.Errorf("unexplained: %v\nunused: %v", unexplained, unused)
	}
}
