//go:build linux

package compare

// reasons has every result that may differ from the last release: an addition, or a result that
// was wrong for everybody. A failed comparison prints the line and the change to put here, like
//
//	{"s3: *If-Unmodified-Since*", "status: 501 * -> 200 OK", "the condition holds"},
//
// A changed result also belongs in the changelog, with its test. A release empties the table.
var reasons = []reason{
	{"*", `json*.url: "http://*" -> "https://*"`, "servers send chunks over TLS"},
	{"operator: dfs --json admin secure status", `json.encrypt_traffic: absent -> true`, "by default"},
	{"operator: dfs --json admin config *", `json.settings[encrypt-traffic].*: absent -> *`, "and a setting turns that off"},
	{"operator: tar xOf manual.dfsbackup backup.json*", `json.state_level: "number" -> absent`, "level has the real level, and the last release reads that too"},
	{"files: dfs --json * /notes*", `json*.attributes.uid: absent -> "0"`, "root's upload with --preserve keeps owners"},
	{"files: dfs --json * /notes*", `json*.attributes.gid: absent -> "0"`, "and groups"},
	{"operator: dfs --json admin config ls", `json.settings[trash-purge-on-quota].*: * -> absent`, "the trash counts toward no quota, so nothing purges it"},
	{"files: dfs --json snapshot ls *", `json.snapshots*.holds_bytes: absent -> *`, "snapshots have sizes"},
	{"*", `json*.snapshot_bytes: absent -> *`, "and so has their total"},
	{"*: dfs --json admin config ls", `json.settings[*undo-*: absent -> *`, "undo has two settings"},
	{"*: ! dfs -v *", `error: internal -> absent`, "an error of the command line has no code"},
	{"files: dfs attr get /logs/runs", `text[1]: "user.color=red*" -> "owner-key=admin*"`, "a key that makes a file private owns it"},
	{"files: dfs attr get /logs/runs", `text[2]: absent -> "user.color=red*"`, "and the other attribute follows"},
	{"mount: findmnt *", `text*: "*,relatime,*" -> "*,noatime,*"`, "reads have never changed atime"},
}
