//go:build linux

package compare

// reasons has every result that may differ from the last release: an addition, or a result that
// was wrong for everybody. A failed comparison prints the line and the change to put here, like
//
//	{"s3: *If-Unmodified-Since*", "status: 501 * -> 200 OK", "the condition holds"},
//
// A changed result also belongs in the changelog, with its test. A release empties the table.
var reasons = []reason{
	// Additions.
	{"*dfs --json*status", "json.memory_limit_set_by[*]: absent -> *", "a new field"},
	{"*dfs --json*status", "json.namenodes[*].incarnation: absent -> *", "a new field"},
	{"*dfs --json policy *", "json.choices[*].*: absent -> *", "a new field"},
	{"*dfs --json snapshot ls*", "json.above*: absent -> *", "a new field"},
	{"operator: dfs --json admin config ls", "json.settings[snapshot-self-service].*: absent -> *", "a new setting"},
	{"operator: dfs --json admin config ls", "json.settings[backup-compress].*: absent -> *", "a new setting"},
	{"operator: dfs --json admin config ls", "json.settings[trash-purge-on-quota].*: absent -> *", "a new setting"},
	{"operator: dfs --json admin config ls", "json.settings[shards-per-server].*: absent -> *", "a new setting"},

	// Breaks of 0.10.0 that are undone: the result is that of 0.9.0 again.
	{"one-stopped: ? result removal", "*", "a removal waits for a voter that restarts"},
	{"role: *admin key show shop*", "json.listed: false -> true", "the role keeps a listed grant, however it is spelt"},
	{"role: ? play '{dfs_version*", "exit: 2 -> 0", "the role only warns of a variable that it does not know"},
	{"mount: ? dfs mount --replace*/site/v2 mnt", "exit: 1 -> 0", "an idle mount may get another root"},
	{"mount: cat mnt/index", `text[0]: "one\n" -> "two\n"`, "it then shows that root"},
	{"mount: ? result copy", "exit: 1 -> 0", "the stop of the unit waits for a copy"},
	{"mount: dfs cat /copy", `text[1]: absent -> "finished\n"`, "the copy is then whole"},
	{"disk-away: ! result cat", "error: corrupt -> <outage>", "a chunk on a disk that is not mounted is not damaged"},
	{"disk-away: ! result get", "status: 500 * -> 503 *", "so a client of S3 may try again"},
	{"disk-away: ? result reader", "exit: 1 -> 0", "and a mount with --hard waits for the disk"},
	{"s3: ? *-H *If-*", "status: 501 * -> 20*", "a condition that holds is evaluated"},
	{"s3: heard report *", `text[2]: "s3:ObjectRemoved:Delete\n" -> absent`, "a mirror deleted the current object at this event of an old version"},

	// Other corrections.
	{`s3: ? s3 PUT *"If-Unmodified-Since: $past"`, "status: 501 * -> 412 *", "it is still refused, now with the status of a failed condition"},
}
