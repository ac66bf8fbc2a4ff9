package cli_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
)

// helpTree returns the help of every command that can be reached through the lists of a kind of
// help, by its path, like "admin disk ls".
func helpTree(t *testing.T, help func(*testing.T, ...string) string) map[string]string {
	tree := make(map[string]string)
	var walk func(command ...string)
	walk = func(command ...string) {
		text := help(t, command...)
		tree[strings.Join(command, " ")] = text
		for _, group := range commandGroups(text) {
			for _, listed := range group.commands {
				walk(append(slices.Clone(command), listed)...)
			}
		}
	}
	walk()
	return tree
}

func TestDefaultHelpIsForServers(t *testing.T) {
	listed, all := helpTree(t, helpOf), helpTree(t, fullHelpOf)
	for _, command := range []string{"server", "upload", "status", "admin server ls", "admin disk add", "admin reboot-check", "admin key new"} {
		if listed[command] == "" {
			t.Errorf("the default help does not list %q", command)
		}
	}
	for _, command := range []string{"namenode", "datanode", "gateway", "nodes", "setfattr", "admin join", "admin members", "admin upgrade-check"} {
		if listed[command] != "" {
			t.Errorf("the default help lists %q", command)
		}
		if all[command] == "" || !strings.Contains(all[""], " "+command+" ") {
			t.Errorf("dfs help --all does not list %q", command)
		}
	}
	for _, group := range commandGroups(all["admin"]) {
		if strings.HasSuffix(group.title, " Commands") {
			t.Errorf("dfs admin has commands outside its groups: %v", group.commands)
		}
	}
	if got := run(t, cli.Main, "", "__complete", "admin", "mem"); !strings.HasPrefix(got.out, "members\t") {
		t.Errorf("an unlisted command is not completed: %+v", got)
	}
}

// An example uses no alias, and one in the default help no command that this help leaves out.
func TestExamplesUseListedNames(t *testing.T) {
	invocation := regexp.MustCompile(`(?:^|[ (])dfs (?:help )?([a-z][a-z0-9-]*(?: [a-z][a-z0-9-]*)*)`)
	count := 0
	for _, tree := range []map[string]string{helpTree(t, helpOf), helpTree(t, fullHelpOf)} {
		for command, help := range tree {
			_, examples, _ := strings.Cut(help, "\nExamples:\n")
			examples, _, _ = strings.Cut(examples, "\n\n")
			for line := range strings.Lines(examples) {
				line, _, _ = strings.Cut(strings.TrimSpace(line), "  ") // a remark follows
				for _, match := range invocation.FindAllStringSubmatch(line, -1) {
					count++
					path := ""
					for word := range strings.FieldsSeq(match[1]) {
						if len(commandGroups(tree[path])) == 0 {
							break // arguments follow
						}
						if path = strings.TrimSpace(path + " " + word); tree[path] == "" {
							t.Errorf("an example of 'dfs %s' uses %q, which is not listed: %s", command, path, line)
						}
					}
				}
			}
		}
	}
	if count < 300 {
		t.Errorf("only %d examples were found", count)
	}
}

func TestHelpShowsASwitchByItsNameAlone(t *testing.T) {
	for _, help := range []string{helpOf(t, "sync"), fullHelpOf(t, "sync")} {
		if !regexp.MustCompile(`(?m)^  -f, --force +the same`).MatchString(help) || strings.Contains(help, "[=true") {
			t.Errorf("the help of sync is:\n%s", help)
		}
	}
}
