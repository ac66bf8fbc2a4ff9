package compat

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// commandsFile has a line for each subcommand and alias, like "dfs upload: -f --force --parallel=".
// A flag that takes a value ends in "=".
const commandsFile = "commands.txt"

// TestCommands: every subcommand, alias and flag of the last release is still in the help, unless
// the newest section of the changelog names it.
func TestCommands(t *testing.T) {
	needBinary(t)
	released, err := os.ReadFile(sample(dfs.FloorVersion, commandsFile))
	if err != nil {
		t.Fatal(err)
	}
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range unannounced(string(released), readCommands(t), string(changelog)) {
		t.Errorf("`%s` is gone: bring it back, or name it in the newest section of CHANGELOG.md", name)
	}
}

// unannounced returns the removed commands and flags that the newest section of the changelog does not
// name. It names a command in backquotes, and a flag behind its command, like `dfs upload --force`.
func unannounced(released string, now map[string][]string, changelog string) (names []string) {
	_, newest, _ := strings.Cut(changelog, "\n## ")
	newest, _, _ = strings.Cut(newest, "\n## ")
	removed := func(name string) {
		if !strings.Contains(newest, "`"+name+"`") {
			names = append(names, name)
		}
	}
	for line := range strings.Lines(released) {
		command, flags, _ := strings.Cut(line, ":")
		if now[command] == nil {
			removed(command)
			continue
		}
		for flag := range strings.FieldsSeq(flags) {
			if !slices.Contains(now[command], flag) {
				removed(command + " " + strings.TrimSuffix(flag, "="))
			}
		}
	}
	return names
}

func TestRemovedCommandsAreFound(t *testing.T) {
	const released = "dfs ls: -l --sort= --stale\ndfs tree: --stale\n"
	now := map[string][]string{"dfs ls": {"-l", "--sort"}}
	all := []string{"dfs ls --sort", "dfs ls --stale", "dfs tree"}
	for newest, want := range map[string][]string{
		"":                                all,
		"`dfs ls`, `dfs tree --stale`":    all,
		"\n## 1.0.0\n`dfs tree`":          all,
		"`dfs tree` and `dfs ls --stale`": all[:1],
	} {
		if got := unannounced(released, now, "# Changelog\n\n## 2.0.0\n"+newest); !slices.Equal(got, want) {
			t.Errorf("with %q: %q; want %q", newest, got, want)
		}
	}
}

var (
	// flagLine matches "  -f, --force   text", "      --parallel int   text" and the daemons' "  -addr address".
	flagLine       = regexp.MustCompile(`^ {2,6}(?:(-\w), )?(--?\w[\w-]*)( \S)?`)
	subcommandLine = regexp.MustCompile(`^  ([a-z][\w-]*) +\S`)
)

// readCommands returns the flags of each subcommand of the binary.
func readCommands(t *testing.T) map[string][]string {
	all := make(map[string][]string)
	var walk func(path []string)
	walk = func(path []string) {
		help, err := exec.Command(*binary, append(slices.Clone(path[1:]), "--help")...).CombinedOutput()
		if err != nil || len(path) > 5 {
			t.Fatalf("%s --help: %v: %s", path, err, help)
		}
		if strings.Contains(string(help), `Use "dfs help --all`) { // from 0.8.0 on
			help, err = exec.Command(*binary, append([]string{"help", "--all"}, path[1:]...)...).CombinedOutput()
			if err != nil {
				t.Fatalf("help --all of %s: %v: %s", path, err, help)
			}
		}
		flags, aliases, subcommands := parseHelp(string(help))
		all[strings.Join(path, " ")] = flags
		for _, alias := range aliases {
			all[strings.Join(path[:len(path)-1], " ")+" "+alias] = flags
		}
		for _, name := range subcommands {
			walk(append(slices.Clone(path), name))
		}
	}
	walk([]string{"dfs"})
	return all
}

func parseHelp(help string) (flags, aliases, subcommands []string) {
	flags = []string{}
	section, afterUsage := "", false
	for line := range strings.Lines(help) {
		switch line = strings.TrimRight(line, "\n"); {
		case strings.HasSuffix(line, ":") && line[0] != ' ':
			section, afterUsage = line, afterUsage || line == "Usage:"
		case strings.HasSuffix(section, "Flags:"):
			if m := flagLine.FindStringSubmatch(line); m != nil {
				for name := range strings.FieldsSeq(m[1] + " " + m[2]) {
					if m[3] != "" {
						name += "="
					}
					flags = append(flags, name)
				}
			}
		case section == "Aliases:":
			aliases = append(aliases, strings.Fields(strings.ReplaceAll(line, ",", ""))...)
		case afterUsage && section != "Usage:" && section != "Examples:":
			if m := subcommandLine.FindStringSubmatch(line); m != nil && m[1] != "dfs" {
				subcommands = append(subcommands, m[1])
			}
		}
	}
	return flags, aliases, subcommands
}

func writeCommands(t *testing.T, _ string) (text []byte) {
	commands := readCommands(t)
	for _, command := range slices.Sorted(maps.Keys(commands)) {
		text = fmt.Appendf(text, "%s: %s\n", command, strings.Join(commands[command], " "))
	}
	return text
}
