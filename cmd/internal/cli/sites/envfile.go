package sites

import (
	"os"
	"strings"

	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// useEnvFile replaces the AWS_ variables of the process by those of a file. On a server, the shell's
// point at the cluster itself, so none of them may fill in for one that the file leaves out.
func useEnvFile(name string) error {
	text, err := credential.ReadPrivate(name)
	if err != nil {
		return err
	}
	for _, variable := range os.Environ() {
		key, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(key, "AWS_") && key != "AWS_EC2_METADATA_DISABLED" {
			if err := os.Unsetenv(key); err != nil {
				return err
			}
		}
	}
	for key, value := range parseEnvFile(text) {
		if strings.HasPrefix(key, "AWS_") && os.Setenv(key, value) != nil {
			return dfs.Errorf(dfs.Invalid, "%s cannot be used: %.80q has a NUL byte; save the file as UTF-8", name, key)
		}
	}
	return nil
}

// parseEnvFile follows the rules of EnvironmentFile= in systemd.exec(5), by which the schedule gets the
// same file. Unlike a shell, they expand nothing and give no meaning to $, & or a # behind a value.
func parseEnvFile(text string) map[string]string {
	variables := make(map[string]string)
	for text = strings.TrimPrefix(text, "\ufeff"); text != ""; {
		text = strings.TrimLeft(text, " \t\r\n")
		end := strings.IndexAny(text+"\n", "\r\n")
		key, _, assigns := strings.Cut(text[:end], "=")
		if !assigns || strings.HasPrefix(key, "#") || strings.HasPrefix(key, ";") {
			text = text[end:]
			continue
		}
		variables[strings.TrimRight(key, " \t")], text = cutValue(text[len(key)+1:])
	}
	return variables
}

// cutValue reads quoted parts for as long as they follow each other, and then the rest of the line.
func cutValue(text string) (value, rest string) {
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
		text = text[min(1, len(text)):]
	}
	kept := len(read) // without the blanks at the end
	for ; text != "" && text[0] != '\n' && text[0] != '\r'; text = text[1:] {
		switch c := text[0]; {
		case c == ' ' || c == '\t':
			read = append(read, c)
			continue
		case c != '\\':
			read = append(read, c)
		case len(text) > 1:
			if text = text[1:]; text[0] != '\n' && text[0] != '\r' {
				read = append(read, text[0])
			}
		}
		kept = len(read)
	}
	return string(read[:kept]), text
}
