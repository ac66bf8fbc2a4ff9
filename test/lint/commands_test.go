package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestPagesNameCommandsThatExist compares each dfs command in backticks or in a code block with
// docs/reference, which is generated from the program's help. It does not check flags.
func TestPagesNameCommandsThatExist(t *testing.T) {
	line := readCommandLine(t)
	for _, page := range pages(t, "*.md", "docs/*.md", "docs/*/*.md") {
		for _, unknown := range line.unknownIn(readText(t, page)) {
			t.Errorf("%s names '%s', which does not exist", strings.TrimPrefix(page, "../../"), unknown)
		}
	}
}

func TestUnknownCommandsAreFound(t *testing.T) {
	line := readCommandLine(t)
	for _, test := range []struct{ page, want string }{
		{"Run `dfs bucket presign app/a`.", ""},
		{"Run `dfs presign app/a`.", "dfs presign"},
		{"`dfs admin disk list`", "dfs admin disk list"},
		{"`dfs server start`", "dfs server start"},
		{"`dfs put notes`, `dfs bucket mb photos`", ""},
		{"`dfs --json --timeout 5s admin keys`", "dfs admin keys"},
		{"`dfs admin reboot-check && dfs restart`", "dfs restart"},
		{"`runuser -u dfs -- dfs docter`", "dfs docter"},
		{"`install -o dfs -g dfs data`, and `dfs` is the program", ""},
		{"1. Then:\n\n   ```console\n   $ dfs state\n   ```\n", "dfs state"},
		{"```sh\ndfs status    # not `dfs`\n```\ndfs prints `ok`.", ""},
	} {
		if got := strings.Join(line.unknownIn(test.page), ", "); got != test.want {
			t.Errorf("%q: found %q, want %q", test.page, got, test.want)
		}
	}
}

// commandLine is what the reference says about the program's commands.
type commandLine struct {
	root        *command
	valuedFlags []string // the global flags that take a value
}

type command struct {
	subcommands   map[string]*command // by name and by alias
	takesOperands bool
}

var (
	commandHelp = regexp.MustCompile("(?s)\n## dfs ([a-z0-9 -]+)\n\n```text\n(.*?)\n```\n")
	aliasesLine = regexp.MustCompile(`\nAliases:\n  (.+)`)
	valuedFlag  = regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[a-z-]+) \w`)
	invocation  = regexp.MustCompile(`(?m)(?:^ *(?:[$#] )?|[;&|(] *|-- |sudo )dfs +([^;&|()#\n]+)`)
	commandWord = regexp.MustCompile(`^[a-z][a-zA-Z0-9-]*$`)
)

func readCommandLine(t *testing.T) commandLine {
	t.Helper()
	line := commandLine{root: &command{subcommands: map[string]*command{}}}
	for _, page := range pages(t, "docs/reference/*.md") {
		for _, match := range commandHelp.FindAllStringSubmatch(readText(t, page), -1) {
			line.add(match[1], match[2])
		}
	}
	_, globalFlags, _ := strings.Cut(readText(t, "../../docs/reference/README.md"), "\n## Global flags\n")
	for _, match := range valuedFlag.FindAllStringSubmatch(globalFlags, -1) {
		line.valuedFlags = append(line.valuedFlags, match[1])
	}
	return line
}

// add takes in the help of a command like "admin disk ls". The reference has its parent before it.
func (l commandLine) add(path, help string) {
	names := strings.Fields(path)
	parent := l.root
	for _, name := range names[:len(names)-1] {
		parent = parent.subcommands[name]
	}
	usageWithOperands := regexp.MustCompile(`\nUsage:\n  dfs ` + path + ` \[?[A-Z]`)
	added := &command{subcommands: map[string]*command{}, takesOperands: usageWithOperands.MatchString(help)}
	parent.subcommands[names[len(names)-1]] = added
	if match := aliasesLine.FindStringSubmatch(help); match != nil {
		for alias := range strings.SplitSeq(match[1], ", ") {
			parent.subcommands[alias] = added
		}
	}
}

// unknownIn returns the commands in the code of a page that the program lacks.
func (l commandLine) unknownIn(page string) (all []string) {
	for _, code := range codeOf(page) {
		for _, match := range invocation.FindAllStringSubmatch(code, -1) {
			if unknown := l.unknown(strings.Fields(match[1])); unknown != "" {
				all = append(all, unknown)
			}
		}
	}
	return all
}

// unknown returns the command that the words behind "dfs" name if it does not exist, and else "".
func (l commandLine) unknown(words []string) string {
	for len(words) > 0 && strings.HasPrefix(words[0], "-") {
		if slices.Contains(l.valuedFlags, words[0]) && len(words) > 1 {
			words = words[1:]
		}
		words = words[1:]
	}
	at := l.root
	for i, word := range words {
		if len(at.subcommands) == 0 || at.takesOperands || !commandWord.MatchString(word) {
			break
		}
		at = at.subcommands[word]
		if at == nil {
			return "dfs " + strings.Join(words[:i+1], " ")
		}
	}
	return ""
}

// codeOf returns the code blocks of a page, and the spans in backticks between them.
func codeOf(page string) (all []string) {
	span := regexp.MustCompile("`([^`\n]+)`")
	for i, part := range strings.Split(page, "```") {
		if inBlock := i%2 == 1; inBlock {
			all = append(all, part)
			continue
		}
		for _, match := range span.FindAllStringSubmatch(part, -1) {
			all = append(all, match[1])
		}
	}
	return all
}
