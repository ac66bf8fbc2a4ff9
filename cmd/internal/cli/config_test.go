package cli_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/server/roles"
	"github.com/dfs-go/dfs-go/server/roles/settings"
)

// writeConfig makes c.yaml in a new working directory.
func writeConfig(t *testing.T, text string) {
	t.Helper()
	t.Chdir(t.TempDir())
	writeFile(t, "c.yaml", text)
}

func TestConfigCheckDescribesAndChangesNothing(t *testing.T) {
	writeConfig(t, `
namenode:
  id: nn1
  meta-dir: meta
  memory: 1GiB
  balance: false
  backup-dir: backups
  secret-file: secret
  peers:
    - nn1=h1:7000@https://h1:8000
    - nn2=h2:7000@https://h2:8000
datanode:
  id: 010
  addr: :9001
  self: http://h1:9001
  namenode: &all [https://h1:8000, https://h2:8000]
  data-dir: [d1, d2]
  reserve: 2GiB
  scrub-rate: 0
gateway:
  s3: :9100
  namenodes: *all
  secret-file: secret
`)
	writeFile(t, "secret", run(t, cli.Main, "", "secret", "new").out)
	t.Setenv("DFS_NAMENODE_ID", "nn2")             // counts before the file
	t.Setenv("DFS_NAMENODES", "http://other:8000") // is a default only
	t.Setenv("DFS_NAMENODE_PORT", "tcp://10.0.0.1:8000")
	t.Setenv("DFS_GATEWAY_METRICS", ":9109")
	var got struct{ Daemons []roles.Description }
	decode(t, run(t, cli.Main, "", "config", "check", "--json", "c.yaml"), &got)
	all := []string{"https://h1:8000", "https://h2:8000"}
	want := []roles.Description{
		{
			Role: settings.NameNode, ID: "nn2", Listen: []string{":8000", ":7000"}, URL: "https://h2:8000", RaftAddr: "h2:7000",
			NameNodes: all, Dirs: []string{"meta"}, BackupDir: "backups", SecretFile: "secret",
		},
		{Role: settings.DataNode, ID: "010", Listen: []string{":9001"}, URL: "http://h1:9001", NameNodes: all, Dirs: []string{"d1", "d2"}, Reserve: 2 << 30},
		{Role: settings.Gateway, Listen: []string{":9100", ":9109"}, NameNodes: all, SecretFile: "secret"},
	}
	if !reflect.DeepEqual(got.Daemons, want) {
		t.Errorf("got  %+v\nwant %+v", got.Daemons, want)
	}
	if got := run(t, cli.Main, "", "config", "check", "c.yaml"); got.code != 0 || strings.Count(got.out, ": good; ") != 3 || strings.Count(got.out, "\n") != 3 {
		t.Errorf("as text: %+v", got)
	}
	if names, err := filepath.Glob("*"); err != nil || len(names) != 2 {
		t.Errorf("afterwards there are %q, %v", names, err)
	}
}

// TestConfigMistakes: the check and the start refuse the same, in the same words.
func TestConfigMistakes(t *testing.T) {
	for _, test := range []struct{ role, text, says string }{
		{"namenode", "", "c.yaml:1: there are no settings"},
		{"namenode", "id: nn1", `c.yaml:1: "id" is not a daemon`},
		{"namenode", "# namenode:", "c.yaml:1: there are no settings"},
		{"namenode", "namenode: yes", "c.yaml:1: the section namenode has no settings"},
		{"namenode", "namenode:\n  meta-dir: ~/meta", `c.yaml:2: -meta-dir: ~ and variables are not expanded in "~/meta"`},
		{"namenode", "namenode:\n  backup-dir: ${HOME}/b", "c.yaml:2: -backup-dir: ~ and variables are not expanded"},
		{"datanode", "datanode:\n  data-dir: [a, $HOME/b]", `c.yaml:2: -data-dir: ~ and variables are not expanded in "$HOME/b"`},
		{"datanode", "datanode:\n  data-dir: ./a ./b", `c.yaml:2: -data-dir: "./a ./b" looks like several paths`},
		{"datanode", "datanode:\n  data-dir:\n    -/a\n    -/b", `c.yaml:2: -data-dir: "-/a -/b" looks like a list`},
		{"datanode", "datanode:\n  data-dir:\n    -a", `c.yaml:2: -data-dir: "-a" looks like a list`},
		{"datanode", "datanode:\n  data-dir:\n    - /a\n      -/b", `c.yaml:2: -data-dir: "/a -/b" looks like a list`},
		{"datanode", "datanode:\n  data-dir:\n    – a\n    – b", `c.yaml:2: -data-dir: "– a – b" looks like a list`},
		{"datanode", "datanode:\n  data-dir: |\n    a\n    b", `c.yaml:2: -data-dir: "a\nb" looks like several paths`},
		{"datanode", "datanode:\n  data-dir: /disk{1...4}/dfs", "c.yaml:2: -data-dir: patterns are not expanded"},
		{"datanode", "datanode:\n  data-dir: /disk*/dfs", "c.yaml:2: -data-dir: patterns are not expanded"},
		{"namenode", "namenode:\n  meta-dir:\n    -/a", `c.yaml:2: -meta-dir: "-/a" looks like a list`},
		{"datanode", "datanode:\n  data-dir: ./a;./b", `c.yaml:2: -data-dir: "./a;./b" looks like several paths`},
		{"datanode", "datanode:\n  data-dir: '\"a\"'", "c.yaml:2: -data-dir: the quotes or brackets"},
		{"gateway", "gateway:\n  sftp: :1\n  sftp-host-key: ~/key", "c.yaml:3: -sftp-host-key: ~ and variables"},
		{"namenode", "namenode:\n\tid: a", "c.yaml:2: found character"},
		{"namenode", "namenode: {}\n---\nnamenode: {}", "c.yaml:2: a second document"},
		{"namenode", "namenode: {}\nnamenode: {}", "c.yaml:2: there is a section namenode already"},
		{"namenode", "namenode:\n  meta_dir: m", `c.yaml:2: a namenode has no setting "meta_dir"; did you mean meta-dir?`},
		{"namenode", "namenode:\n  version: true", `c.yaml:2: a namenode has no setting "version"`},
		{"namenode", "namenode:\n  config: c.yaml", "c.yaml:2: a config file cannot name another"},
		{"namenode", "namenode:\n  id: a\n  id: b", `c.yaml:3: "id" is set at c.yaml:2 already`},
		{"namenode", "namenode:\n  meta-dir:", `c.yaml:2: "meta-dir" needs a value`},
		{"namenode", "namenode:\n  meta-dir: ''", "c.yaml:2: -meta-dir is empty"},
		{"namenode", "namenode:\n  meta-dir: [a, b]", "c.yaml:2: meta-dir takes one value"},
		{"namenode", "namenode:\n  insecure: no", "c.yaml:2: insecure cannot have this value: write true or false"},
		{"namenode", "namenode:\n  down-after: 60", "c.yaml:2: down-after cannot have this value: \"60\" needs a unit"},
		{"namenode", "namenode:\n  backup-keep: many", "c.yaml:2: backup-keep cannot have this value: \"many\" is not a whole number"},
		{"namenode", "namenode:\n  backup-keep: 0", "c.yaml:2: backup-keep cannot have this value: it must be from 1 to"},
		{"namenode", "namenode:\n  memory: 1MiB", "c.yaml:2: memory cannot have this value: \"1MiB\" is not a valid memory size"},
		{"namenode", "namenode:\n  id: a\n  suspect-after: 1s", "c.yaml:3: -heartbeat (2s) must be shorter than -suspect-after"},
		{"namenode", "namenode:\n  id: a\n  adopt-secret: true", "c.yaml:3: -adopt-secret needs -secret-file"},
		{"namenode", "namenode:\n  secret-file: none", "c.yaml: the file none cannot be read"},
		{"namenode", "namenode:\n  log-format: xml", "c.yaml:2: -log-format cannot be"},
		{"datanode", "datanode:\n  data-dir: ['a,b']", "c.yaml:2: an item of \"data-dir\" has a comma"},
		{"datanode", "datanode:\n  data-dir: []", "c.yaml:2: -data-dir is empty"},
		{"datanode", "datanode:\n  id: a\n  self: h1:9000", "c.yaml:3: -self: "},
		{"datanode", "datanode:\n  id: a\n  cache: some", "c.yaml:3: this DataNode cannot be started: -cache"},
		{"gateway", "gateway:\n  listen: :9100", `c.yaml:2: a gateway has no setting "listen"`},
		{"gateway", "gateway:\n  log-level: info", "c.yaml: no protocol is chosen"},
		{"gateway", "gateway:\n  s3: :1\n  webdav: 9101", "c.yaml:3: --webdav: "},
		{"gateway", "gateway:\n  s3: :1\n  s3-root: ''", "c.yaml:3: s3-root cannot have this value: the value is empty"},
		{"gateway", "gateway:\n  s3: :1\n  timeout: 0s", "c.yaml:3: --timeout must be above zero"},
		{"gateway", "gateway:\n  s3: :1\n  namenodes: [h1]", "c.yaml:3: --namenodes: "},
		{"gateway", "#" + strings.Repeat("x", 64<<10), "the config file cannot be read"},
	} {
		writeConfig(t, test.text)
		for _, args := range [][]string{{"config", "check", "c.yaml"}, {test.role, "--config", "c.yaml"}} {
			if got := run(t, cli.Main, "", args...); got.code != 2 || got.out != "" || !strings.HasPrefix(got.errors, "dfs: "+test.says) || strings.Count(got.errors, "\n") != 1 {
				t.Errorf("dfs %s with %.80q: %+v; want exit 2 and one line with %q", args[0], test.text, got, test.says)
			}
		}
	}
}

func TestAFileAcceptsWhatConfigSetAccepts(t *testing.T) {
	for _, key := range clusterconfig.Keys {
		if !key.Local {
			continue
		}
		section := map[string]string{clusterconfig.NameNode: "namenode", clusterconfig.Server: "gateway"}[key.Role]
		for _, text := range []string{key.Default, "1ms", "1m", "0", "64", "2000000", "off", "a b", "s3.example.com:9100"} {
			writeConfig(t, fmt.Sprintf("%s: {%s: %q}", section, key.Name, text))
			got := run(t, cli.Main, "", "config", "check", "--server", "s", "c.yaml")
			_, rejection := key.Parse(text)
			if (got.code == 0) != (rejection == nil) || rejection != nil && !strings.Contains(got.errors, "c.yaml:1: "+key.Name) {
				t.Errorf("%s: %s in a file: %+v; for the cluster: %v", key.Name, text, got, rejection)
			}
		}
	}
}

// TestServerConfig: the check refuses what the start of a server refuses, in the same words.
func TestServerConfig(t *testing.T) {
	for _, test := range []struct{ text, says string }{
		{"", ""},
		{"# gateway:\n#   webdav: :9101\n", ""},
		{"---\ngateway:\n#  webdav: :9101\nnamenode:\n", ""},
		{"gateway: {s3-region: eu-west-1}", ""},
		{"namenode: {id: x}", "c.yaml:1: -id of the namenode cannot be set, because 'dfs server' decides it"},
		{"datanode:\n  data-dir: d", "c.yaml:2: -data-dir of the datanode cannot be set, because 'dfs server' decides it; remove it, and give the server the flag --data-dir"},
		{"gateway:\n  namenodes: http://h:1", "c.yaml:2: -namenodes of the gateway cannot be set"},
		{"gateway:\n  s3-regoin: x", `c.yaml:2: a gateway has no setting "s3-regoin"`},
	} {
		writeConfig(t, test.text)
		got := run(t, cli.Main, "", "config", "check", "--server", "s", "c.yaml")
		if (got.code == 0) != (test.says == "") || !strings.Contains(got.errors, test.says) {
			t.Errorf("the check of %q: %+v; want %q", test.text, got, test.says)
		}
		if test.says != "" {
			got = run(t, cli.Main, "", "server", "--init", "--dir", "s", "--advertise", "127.0.0.1", "--config", "c.yaml")
			if got.code != 2 || !strings.Contains(got.errors, test.says) {
				t.Errorf("the start with %q: %+v; want %q", test.text, got, test.says)
			}
		}
		if _, err := os.Stat("s"); err == nil {
			t.Errorf("%q: the directory was made", test.text)
		}
	}
}

// TestConfigPrecedence tells by the complaint which value a daemon has taken, and from where.
func TestConfigPrecedence(t *testing.T) {
	for role, dashes := range map[string]string{"namenode": "-", "datanode": "-", "gateway": "--"} {
		t.Run(role, func(t *testing.T) {
			want := func(says string, flags ...string) {
				t.Helper()
				if got := run(t, cli.Main, "", append([]string{role}, flags...)...); got.code != 2 || !strings.HasPrefix(got.errors, "dfs: "+says) {
					t.Errorf("%+v; want %q", got, says)
				}
			}
			writeConfig(t, role+":\n  log-format: file\n")
			prefix := "DFS_" + strings.ToUpper(role)
			t.Setenv(prefix+"_CONFIG", "c.yaml")
			want("c.yaml:2: " + dashes + `log-format cannot be "file"`)
			t.Setenv(prefix+"_LOG_FORMAT", "variable")
			want("$" + prefix + "_LOG_FORMAT: " + dashes + `log-format cannot be "variable"`)
			want(dashes+`log-format cannot be "flag"`, "--log-format", "flag")
			writeConfig(t, map[bool]string{true: "datanode: {}", false: "gateway: {}"}[role == "gateway"])
			want("c.yaml: there is no section " + role)
			if help := run(t, cli.Main, "", role, "--help").out; !regexp.MustCompile(prefix+`_\w+=`).MatchString(help) || !strings.Contains(help, "-config ") {
				t.Errorf("the help: %s", help)
			}
		})
	}
}

// TestLogAsJSON: every line is an object, also the one that the process ends with.
func TestLogAsJSON(t *testing.T) {
	writeConfig(t, "")
	t.Setenv("DFS_NAMENODE_METADIR", "x")
	for args, says := range map[string]string{
		"namenode -addr 127.0.0.1:0 -meta-dir c.yaml/meta":                   "DFS_NAMENODE_METADIR",
		"datanode -addr 192.0.2.1:1":                                         "192.0.2.1",
		"gateway s3 --listen 127.0.0.1:0 --tls-cert c.yaml --tls-key c.yaml": "PEM",
		"dev --dir c.yaml/dev":                                               "c.yaml",
	} {
		got := run(t, cli.Main, "", append(strings.Fields(args), "--log-format", "json")...)
		var last map[string]any
		for line := range strings.Lines(got.errors) {
			if err := json.Unmarshal([]byte(line), &last); err != nil {
				t.Errorf("dfs %s: %q: %v", args, line, err)
			}
		}
		if got.code != 1 || last["@level"] != "error" || last["@timestamp"] == nil || !strings.Contains(got.errors, says) {
			t.Errorf("dfs %s: %+v", args, got)
		}
	}
}
