package cli_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
)

// TestFlagsOfDaemons: a value that makes no sense is the caller's mistake, said in
// one line with the flag as it is typed, before anything is opened.
func TestFlagsOfDaemons(t *testing.T) {
	for _, test := range []struct {
		program string
		args    []string
		says    string
	}{
		{"namenode", []string{"-id", ""}, "-id is empty"},
		{"namenode", []string{"-id", "a b"}, "-id: "},
		{"namenode", []string{"-addr", ""}, "-addr is empty"},
		{"namenode", []string{"-addr", "nowhere"}, "-addr: "},
		{"namenode", []string{"-addr", ":70000"}, "-addr: "},
		{"namenode", []string{"-meta-dir", ""}, "-meta-dir is empty"},
		{"namenode", []string{"-meta-dir", " "}, "-meta-dir is empty"},
		{"namenode", []string{"-raft-addr", ""}, "-raft-addr is empty"},
		{"namenode", []string{"-raft-addr", "7000"}, "-raft-addr: "},
		{"namenode", []string{"-raft-advertise", ""}, "-raft-advertise is empty"},
		{"namenode", []string{"-raft-advertise", ":7000"}, "-raft-advertise: "},
		{"namenode", []string{"-advertise", ""}, "-advertise is empty"},
		{"namenode", []string{"-advertise", "host1:8000"}, "-advertise: "},
		{"namenode", []string{"-peers", ""}, "-peers is empty"},
		{"namenode", []string{"-peers", "nn1"}, "-peers: "},
		{"namenode", []string{"-id", "nn9", "-peers", "nn1=127.0.0.1:7000@http://127.0.0.1:8000"}, "-peers does not list nn9"},
		{"namenode", []string{"-peers", "nn1=127.0.0.1:7000@http://127.0.0.1:8000", "-raft-advertise", "127.0.0.1:7001"}, "-raft-advertise is 127.0.0.1:7001"},
		{"namenode", []string{"-peers", "nn1=127.0.0.1:7000@http://127.0.0.1:8000", "-join", "http://127.0.0.1:8000"}, "-join"},
		{"namenode", []string{"-join", ""}, "-join is empty"},
		{"namenode", []string{"-join", "host1"}, "-join: "},
		{"namenode", []string{"-heartbeat-timeout", "0"}, "-heartbeat-timeout cannot be 0"},
		{"namenode", []string{"-heartbeat-timeout", "1ms"}, "-heartbeat-timeout is 1ms"},
		{"namenode", []string{"-heartbeat-timeout", "9s"}, "-election-timeout"},
		{"namenode", []string{"-election-timeout", "0"}, "-election-timeout cannot be 0"},
		{"namenode", []string{"-election-timeout", "x"}, "-election-timeout"},
		{"namenode", []string{"-snapshot-threshold", "0"}, "-snapshot-threshold cannot be 0"},
		{"namenode", []string{"-snapshot-threshold", "-1"}, "-snapshot-threshold"},
		{"namenode", []string{"-snapshot-interval", "0"}, "-snapshot-interval cannot be 0"},
		{"namenode", []string{"-trailing-logs", "0"}, "-trailing-logs cannot be 0"},
		{"namenode", []string{"-trailing-logs", "1"}, "-trailing-logs (1)"},
		{"namenode", []string{"-disk-timeout", "0"}, "-disk-timeout cannot be 0"},
		{"namenode", []string{"-disk-timeout", "-1s"}, "-disk-timeout cannot be -1s"},
		{"namenode", []string{"-heartbeat", "0"}, "-heartbeat cannot be 0"},
		{"namenode", []string{"-suspect-after", "0"}, "-suspect-after cannot be 0"},
		{"namenode", []string{"-suspect-after", "1s"}, "-suspect-after (1s)"},
		{"namenode", []string{"-down-after", "0"}, "-down-after: it must be at least 1s"},
		{"namenode", []string{"-down-after", "3s"}, "-down-after (3s)"},
		{"namenode", []string{"-upload-expiry", "0"}, "-upload-expiry: it must be at least 1s"},
		{"namenode", []string{"-upload-expiry", "10ms"}, "-upload-expiry: it must be at least 1s"},
		{"namenode", []string{"-reclaim-grace", "-1s"}, `-reclaim-grace: "-1s" is below zero`},
		{"namenode", []string{"-trim-delay", "0"}, "-trim-delay: it must be at least 1s"},
		{"namenode", []string{"-trim-delay", "-1s"}, `-trim-delay: "-1s" is below zero`},
		{"namenode", []string{"-forget-after", "-1ns"}, `-forget-after: "-1ns" is below zero`},
		{"namenode", []string{"-finalize-after", "-1ns"}, `-finalize-after: "-1ns" is below zero`},
		{"namenode", []string{"-backup-dir", ""}, "-backup-dir is empty"},
		{"namenode", []string{"-backup-dir", "meta/x", "-meta-dir", "meta"}, "-backup-dir"},
		{"namenode", []string{"-backup-interval", "-1s"}, `-backup-interval: "-1s" is below zero`},
		{"namenode", []string{"-backup-keep", "0"}, "-backup-keep: it must be from 1 to"},
		{"namenode", []string{"-balance=perhaps"}, "-balance"},
		{"namenode", []string{"-log-level", ""}, "-log-level"},
		{"namenode", []string{"-log-level", "off"}, "-log-level"},
		{"namenode", []string{"-bogus"}, "-bogus"},
		{"namenode", []string{"-id"}, "-id"},
		{"namenode", []string{"bogus"}, "bogus"},

		{"datanode", []string{"-id", ""}, "-id is empty"},
		{"datanode", []string{"-id", "a/b"}, "-id: "},
		{"datanode", []string{"-addr", ""}, "-addr is empty"},
		{"datanode", []string{"-addr", "9000"}, "-addr: "},
		{"datanode", []string{"-self", ""}, "-self is empty"},
		{"datanode", []string{"-self", "host1:9000"}, "-self: "},
		{"datanode", []string{"-namenode", ""}, "-namenode is empty"},
		{"datanode", []string{"-namenode", ","}, "-namenode lists no NameNode"},
		{"datanode", []string{"-namenode", "host1:8000"}, "-namenode: "},
		{"datanode", []string{"-namenode", "http://host1:8000/x"}, "-namenode: "},
		{"datanode", []string{"-data-dir", ""}, "-data-dir is empty"},
		{"datanode", []string{"-data-dir", ","}, "-data-dir lists no directory"},
		{"datanode", []string{"-trash-keep", "-1s"}, "-trash-keep cannot be -1s"},
		{"datanode", []string{"-rack", ""}, "-rack is empty"},
		{"datanode", []string{"-rack", "a b"}, "-rack: "},
		{"datanode", []string{"-reserve", "0"}, "-reserve cannot be 0"},
		{"datanode", []string{"-reserve", ""}, "-reserve"},
		{"datanode", []string{"-reserve", "-1"}, "-reserve"},
		{"datanode", []string{"-heartbeat", "0"}, "-heartbeat cannot be 0"},
		{"datanode", []string{"-heartbeat", "1ns"}, "-heartbeat is 1ns"},
		{"datanode", []string{"-heartbeat", "2h"}, "-heartbeat is 2h"},
		{"datanode", []string{"-scrub-rate", "fast"}, "-scrub-rate"},
		{"datanode", []string{"-scrub-interval", "0"}, "-scrub-interval is 0s"},
		{"datanode", []string{"-repair-share", "4%"}, "from 5% to 100%"},
		{"datanode", []string{"-scrub-interval", "1ns"}, "-scrub-interval is 1ns"},
		{"datanode", []string{"-log-level", "loud"}, "-log-level"},

		{"dev", []string{"--dir", ""}, "--dir is empty"},
		{"dev", []string{"--http-port", "0"}, "--http-port is 0"},
		{"dev", []string{"--http-port", "-1"}, "--http-port is -1"},
		{"dev", []string{"--raft-port", "65535"}, "--raft-port is 65535"},
		{"dev", []string{"--data-port", "70000"}, "--data-port is 70000"},
		{"dev", []string{"--name-nodes", "0"}, "--name-nodes must be 1 to 9"},
		{"dev", []string{"--data-nodes", "100"}, "--data-nodes 1 to 99"},
		{"ls", []string{"--namenodes", ""}, "--namenodes is empty"},
		{"ls", []string{"--timeout", "0"}, "--timeout must be above zero"},
	} {
		expectUsageError(t, test.says, append([]string{test.program}, test.args...)...)
	}
}

// TestVersionFlag: each program says what it is.
func TestVersionFlag(t *testing.T) {
	want := run(t, cli.Main, "", "version").out
	for name, program := range map[string]cli.Program{"dfs": cli.Main, "client": cli.ClientMain, "namenode": cli.NameNodeMain, "datanode": cli.DataNodeMain} {
		if got := run(t, program, "", "--version"); got.code != 0 || got.out != want || got.errors != "" {
			t.Errorf("%s --version: %+v, want %q", name, got, want)
		}
	}
	for _, args := range []string{"namenode -version", "datanode -version"} {
		if got := run(t, cli.Main, "", strings.Fields(args)...); got.code != 0 || got.out != want {
			t.Errorf("dfs %s: %+v", args, got)
		}
	}
}

// TestUnitsEverywhere: days and fractions are read in flags, variables and config files. The
// complaints show what they were read as.
func TestUnitsEverywhere(t *testing.T) {
	writeConfig(t, "namenode:\n  memory: 1.5G\n  suspect-after: 2w\ngateway:\n  s3: :1\n  timeout: 0d\n")
	t.Setenv("DFS_NAMENODE_DOWN_AFTER", "1d12h")
	for args, says := range map[string]string{
		"namenode -config c.yaml -heartbeat 0.5d": "-heartbeat (12h0m0s) must be shorter than -suspect-after (336h0m0s), and that shorter than -down-after (36h0m0s)",
		"datanode -reserve 2TB -heartbeat 1d":     "-heartbeat is 24h0m0s",
		"datanode -memory 0.1g":                   "128MiB or more",
		"gateway --config c.yaml":                 "--timeout must be above zero",
		"--timeout 1w debug bundle --cpu 1d f":    "--cpu is 24h0m0s",
		"admin events --since 30":                 "needs a unit",
	} {
		if got := run(t, cli.Main, "", strings.Fields(args)...); got.code != 2 || !strings.Contains(got.errors, says) {
			t.Errorf("dfs %s: %+v; want %q", args, got, says)
		}
	}
	for args, shows := range map[string]string{"namenode -help": "-down-after duration", "admin events --help": "--since duration"} {
		if help := run(t, cli.Main, "", strings.Fields(args)...).out; !strings.Contains(help, shows) || strings.Contains(help, "default 0") {
			t.Errorf("dfs %s: %s", args, help)
		}
	}
}
