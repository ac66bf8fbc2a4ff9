package files

import (
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

const maxListFile = 64 << 20 // bytes of a file of patterns or paths

const filterHelp = `Patterns are those of rsync. 'cache/*.o' matches at any depth, '/cache' only at the
top, 'cache/' only directories; * stays within a name, and ** does not. What is
excluded is neither copied nor deleted. --include takes only the files that match,
unless it is an exception to a later --exclude; then the first match decides.`

// filterFlags are the flags that make up a transfer.Filter.
type filterFlags struct {
	rules     []ruleArgument // in the order of the command line
	fileLists []string       // --files-from
	from0     bool           // --from0: lines end in NUL
}

// ruleArgument is one use of a ruleFlag. text is its pattern, or the name of a file of patterns.
type ruleArgument struct {
	ruleFlag
	text string
}

// ruleFlag is one of --exclude, --include, --exclude-from and --include-from.
type ruleFlag struct {
	into            *filterFlags
	name            string
	include, isFile bool // isFile: one of the -from flags
}

func (f ruleFlag) String() string { return "" }
func (f ruleFlag) Type() string   { return "stringArray" }

func (f ruleFlag) Set(text string) error {
	f.into.rules = append(f.into.rules, ruleArgument{f, text})
	return nil
}

func (f *filterFlags) addPatterns(command *cobra.Command) {
	add := func(flag ruleFlag, usage string) {
		flag.into = f
		command.Flags().Var(flag, flag.name, usage)
	}
	add(ruleFlag{name: "exclude"}, "leave out what matches `PATTERN`; may be repeated")
	add(ruleFlag{name: "include", include: true},
		"take only files that match `PATTERN`, or exempt them from a later --exclude; may be repeated")
	add(ruleFlag{name: "exclude-from", isFile: true},
		"read --exclude patterns from `FILE`, one per line; - is standard input")
	add(ruleFlag{name: "include-from", include: true, isFile: true}, "read --include patterns from `FILE`")
}

// addScope adds the flags that only sync and check have.
func (f *filterFlags) addScope(command *cobra.Command, filter *transfer.Filter) {
	command.Flags().StringArrayVar(&f.fileLists, "files-from", nil, "take only the paths in `FILE`, one per line and relative to SRC; - is standard input")
	command.Flags().BoolVarP(&f.from0, "from0", "0", false, "lines in the files of --files-from, --exclude-from and --include-from end in NUL")
	command.Flags().BoolVarP(&filter.OneFileSystem, "one-file-system", "x", false, "do not look below local mount points")
}

// load reads the files that the flags name, and completes the filter.
func (f *filterFlags) load(command *cobra.Command, filter *transfer.Filter) error {
	lists := &listReader{stdin: command.InOrStdin(), from0: f.from0}
	for _, argument := range f.rules {
		if !argument.isFile {
			filter.Rules = append(filter.Rules, transfer.Rule{Pattern: argument.text, Include: argument.include})
			continue
		}
		lines, err := lists.read(argument.name, argument.text)
		if err != nil {
			return err
		}
		if len(lines) == 0 && argument.include {
			return arguments.Errorf("--include-from: %s has no patterns, so everything would be copied; add some, or leave the flag out", argument.text)
		}
		for _, line := range lines {
			filter.Rules = appendRule(filter.Rules, line, argument.include)
		}
	}
	for _, name := range f.fileLists {
		lines, err := lists.read("files-from", name)
		if err != nil {
			return err
		}
		filter.Files = append(filter.Files, lines...)
		if filter.Files == nil {
			filter.Files = []string{} // nil would mean all files
		}
	}
	if err := filter.Check(); err != nil {
		return arguments.Errorf("%s", err)
	}
	return nil
}

// appendRule adds one line of a pattern file to the rules, as rsync does: "!" clears all earlier rules, and a
// leading "+ " or "- " makes the line an include or an exclude, whichever flag named the file.
func appendRule(rules []transfer.Rule, line string, include bool) []transfer.Rule {
	if line == "!" {
		return nil
	}
	if strings.HasPrefix(line, "+ ") || strings.HasPrefix(line, "- ") {
		include = line[0] == '+'
		line = line[2:]
	}
	return append(rules, transfer.Rule{Pattern: line, Include: include})
}

// listReader reads the files of --files-from, --exclude-from and --include-from. "-" is standard input.
type listReader struct {
	stdin io.Reader // nil once it has been read
	from0 bool
}

// read returns the lines of the file name, without empty lines and comments. flag is for error messages.
func (l *listReader) read(flag, name string) ([]string, error) {
	content, err := l.content(name)
	if err != nil {
		return nil, arguments.Errorf("--%s: %s", flag, err)
	}
	if l.from0 { // such a list is raw bytes, and has no comments
		return splitAtAny(string(content), "\x00"), nil
	}
	text, err := textfile.Decode(content)
	if err == nil && strings.Contains(text, "\x00") {
		err = dfs.Errorf(dfs.Invalid, "%s contains NUL bytes; save it as UTF-8, or pass --from0 to sync if they end its lines", name)
	}
	if err != nil {
		return nil, arguments.Errorf("--%s: %s", flag, err)
	}
	isComment := func(line string) bool { return line[0] == '#' || line[0] == ';' }
	return slices.DeleteFunc(splitAtAny(text, "\r\n"), isComment), nil
}

// splitAtAny splits text at each of the separator characters, and drops empty parts.
func splitAtAny(text, separators string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(separators, c) })
}

func (l *listReader) content(name string) ([]byte, error) {
	var from io.Reader
	switch {
	case name == "":
		return nil, dfs.Errorf(dfs.Invalid, "the name of the file is empty")
	case name != "-":
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close() // only read from
		from = file
	case l.stdin == nil:
		return nil, dfs.Errorf(dfs.Invalid, "standard input can be read only once; put one of the lists into a file")
	default:
		from = l.stdin
		l.stdin = nil
	}
	content, err := io.ReadAll(io.LimitReader(from, maxListFile+1))
	if len(content) > maxListFile {
		return nil, dfs.Errorf(dfs.TooLarge, "%s is larger than %d MiB; split it", name, maxListFile>>20)
	}
	return content, err
}
