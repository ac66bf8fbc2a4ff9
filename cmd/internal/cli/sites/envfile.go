package sites

import (
	"fmt"
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file implements --env-file, which gives a command by hand the same AWS_ variables that the systemd unit of the
// scheduled off-site copy reads.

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
		end := strings.IndexAny(text+"\n", "\r\n")
		key, _, assigns := strings.Cut(text[:end], "=")
		if !assigns || strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";") { // no assignment, or a comment
			text = text[end:]
			continue
		}
		if words := strings.Fields(key); len(words) > 1 && words[0] == "export" && strings.HasPrefix(words[1], "AWS_") {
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
// example, "a b" 'c' d gives a bcd. A backslash escapes any character outside quotes, only a few in double quotes,
// and none in single quotes; an escaped newline is dropped. If a quote is left open, closed is false.
func cutValue(text string) (value, rest string, closed bool) {
	var read []byte
	for text = strings.TrimLeft(text, " \t"); text != "" && (text[0] == '\'' || text[0] == '"'); text = strings.TrimLeft(text, " \t") {
		quote := text[0]
		for text = text[1:]; text != "" && text[0] != quote; text = text[1:] {
			escapes := quote == '"' && text[0] == '\\' && len(text) > 1 && strings.IndexByte("\"\\`$\n", text[1]) >= 0
			if escapes {
				text = text[1:]
			}
			if !escapes || text[0] != '\n' {
				read = append(read, text[0])
			}
		}
		if text == "" {
			return "", "", false
		}
		text = text[1:]
	}
	kept := len(read) // the length of the value without the blanks at its end
	for ; text != "" && text[0] != '\n' && text[0] != '\r'; text = text[1:] {
		switch c := text[0]; {
		case c == ' ' || c == '\t': // counts only if more follows
			read = append(read, c)
			continue
		case c != '\\':
			read = append(read, c)
		case len(text) > 1: // a backslash: take the next character, unless it ends the line
			if text = text[1:]; text[0] != '\n' && text[0] != '\r' {
				read = append(read, text[0])
			}
		}
		kept = len(read)
	}
	return string(read[:kept]), text, true
}
