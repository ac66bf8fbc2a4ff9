package sites

import (
	"fmt"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file implements --env-file. With it, a command that is run from a shell uses the same AWS_ variables as the
// systemd unit of the scheduled off-site copy.

// useEnvFile replaces the AWS_ variables of the process by those of a file. On a server, the shell's variables
// point at the cluster itself, so they are removed even where the file does not set them.
func useEnvFile(name string) error {
	text, err := credential.ReadPrivateText(name)
	if err != nil {
		return err
	}
	if strings.Contains(text, "\x00") { // as in UTF-16 without a byte order mark
		return dfs.Errorf(dfs.Invalid, "%s cannot be used: it has a NUL byte; save the file as UTF-8", name)
	}
	variables, err := parseEnvFile(text)
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "%s cannot be used: %w", name, err)
	}
	for _, variable := range os.Environ() {
		key, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(key, "AWS_") && key != "AWS_EC2_METADATA_DISABLED" {
			if err := os.Unsetenv(key); err != nil {
				return err
			}
		}
	}
	for key, value := range variables {
		if strings.HasPrefix(key, "AWS_") {
			if err := os.Setenv(key, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// parseEnvFile follows the rules of EnvironmentFile= in systemd.exec(5), because the scheduled runs get the same
// file from systemd. Unlike a shell, those rules expand nothing and give no meaning to $, & or a # after a value.
// parseEnvFile refuses mistakes that would make systemd drop a credential. Its errors quote nothing of the file.
func parseEnvFile(text string) (map[string]string, error) {
	whole := text
	// The number of the line at which text begins.
	line := func() int { return 1 + strings.Count(whole[:len(whole)-len(text)], "\n") }
	variables := make(map[string]string)
	for text != "" {
		text = strings.TrimLeft(text, " \t\r\n")
		lineEnd := strings.IndexAny(text+"\n", "\r\n")
		key, _, isAssignment := strings.Cut(text[:lineEnd], "=")
		isComment := strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";")
		if !isAssignment || isComment {
			text = text[lineEnd:]
			continue
		}
		words := strings.Fields(key)
		exportsAWSVariable := len(words) > 1 && words[0] == "export" && strings.HasPrefix(words[1], "AWS_")
		if exportsAWSVariable {
			return nil, fmt.Errorf("line %d begins with 'export', so systemd skips it; remove that word", line())
		}
		value, rest, closed := cutValue(text[len(key)+1:])
		// A value over several lines that involves an AWS_ variable means that a quote was left open, and the
		// quote of a later variable has closed it.
		closedLater := strings.Contains(value, "\n") && strings.Contains(key+value, "AWS_")
		if !closed || closedLater {
			return nil, fmt.Errorf("line %d opens a quote and does not close it", line())
		}
		variables[strings.TrimRight(key, " \t")] = value
		text = rest
	}
	return variables, nil
}

// cutValue reads the value at the start of text: first any quoted parts, then the unquoted rest of the line. For
// example, "a b" 'c' d gives a bcd. If a quote is left open, closed is false.
func cutValue(text string) (value, rest string, closed bool) {
	for {
		text = strings.TrimLeft(text, " \t")
		startsWithQuote := text != "" && (text[0] == '\'' || text[0] == '"')
		if !startsWithQuote {
			break
		}
		var part string
		part, text, closed = cutQuoted(text)
		if !closed {
			return "", "", false
		}
		value += part
	}
	unquoted, rest := cutUnquoted(text)
	return value + unquoted, rest, true
}

// cutQuoted reads from the quote at the start of text to the matching quote. Backslashes escape nothing in single
// quotes, and only a few characters in double quotes. An escaped newline is dropped.
func cutQuoted(text string) (content, rest string, closed bool) {
	const escapable = "\"\\`$\n"
	quote := text[0]
	var read []byte
	for i := 1; i < len(text); i++ {
		c := text[i]
		if c == quote {
			return string(read), text[i+1:], true
		}
		escapableFollows := i+1 < len(text) && strings.IndexByte(escapable, text[i+1]) >= 0
		if quote == '"' && c == '\\' && escapableFollows {
			i++
			c = text[i]
			if c == '\n' {
				continue
			}
		}
		read = append(read, c)
	}
	return "", "", false
}

// cutUnquoted reads to the end of the line, and drops trailing blanks. A backslash escapes any character. An escaped
// line break is dropped, and the value continues behind it.
func cutUnquoted(text string) (content, rest string) {
	isLineBreak := func(c byte) bool { return c == '\n' || c == '\r' }
	var read []byte
	kept := 0 // the length of read without its trailing blanks
	for text != "" && !isLineBreak(text[0]) {
		c := text[0]
		text = text[1:]
		if c != '\\' {
			read = append(read, c)
		} else if text != "" {
			if escaped := text[0]; !isLineBreak(escaped) {
				read = append(read, escaped)
			}
			text = text[1:]
		}
		if c != ' ' && c != '\t' {
			kept = len(read)
		}
	}
	return string(read[:kept]), text
}
