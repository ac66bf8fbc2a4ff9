package keyimport

import (
	"regexp"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// vendor and titleWord help to recognize a header row in a list of pairs, such as a spreadsheet exports.
	vendor    = `(aws|s3|minio)?`
	titleWord = `aws|s3|minio|access|secrets?|keys?|ids?|users?|name|login|password|credentials|console|link|list|pairs`
)

var (
	// Titles are matched in lower case, without spaces and punctuation.
	anyTitles      = regexp.MustCompile(`^(` + titleWord + `)+$`)
	expectedTitles = regexp.MustCompile(`^` + vendor + `(access(key)?(id)?|key(id)?|id|user(name)?|name|login)` +
		vendor + `(secret(access)?(key)?|password)` + `(key(name)?|name|user(name)?)?$`)
	notInTitles = regexp.MustCompile(`[^\pL\pN]`)

	// separator finds a comma or semicolon behind the first field.
	separator = regexp.MustCompile(`^(?:"[^"]*"|[^\s,;]*)([,;])`)
	quoted    = regexp.MustCompile(`^(?:"((?:[^"]|"")*)"|'([^']*)'|“([^”]*)”)`)
)

func titlesOf(line string) string { return notInTitles.ReplaceAllString(strings.ToLower(line), "") }

// isTitleLine tells whether the first line names the columns. It refuses titles in another order,
// and a heading: either would become a credential that anybody can guess.
func isTitleLine(line string) (bool, error) {
	titles := titlesOf(line)
	if expectedTitles.MatchString(titles) {
		return true, nil
	}
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t,;", r) })
	secretIsTitle := len(words) > 1 && words[1] != "password" && anyTitles.MatchString(titlesOf(words[1]))
	if secretIsTitle || anyTitles.MatchString(titles) {
		return false, dfs.Errorf(dfs.Invalid, "this looks like a title, but not of the columns ACCESS_KEY_ID SECRET [KEY]; put the columns in that order, and begin this line with #")
	}
	return false, nil
}

// splitFields splits a trimmed line at spaces, or at the comma or semicolon that ends its first
// field. It removes the quotes around a field, and empty fields at the end.
func splitFields(line string) (fields []string, _ error) {
	ends := " \t\u00a0"
	if found := separator.FindStringSubmatch(line); found != nil {
		ends = found[1]
	}
	for strings.Trim(line, ends) != "" {
		field, rest, err := cutField(line, ends)
		if err != nil {
			return nil, err
		}
		fields = append(fields, field)
		line = strings.TrimSpace(strings.TrimPrefix(rest, ends[:1]))
	}
	return fields, nil
}

// cutField returns the first field, and the rest of the line from the character that ends it.
func cutField(line, ends string) (field, rest string, _ error) {
	if strings.IndexAny(line, `"'“`) == 0 {
		found := quoted.FindStringSubmatch(line)
		if found != nil {
			rest = line[len(found[0]):]
		}
		if found == nil || rest != "" && strings.IndexAny(rest, ends) != 0 {
			return "", "", dfs.Errorf(dfs.Invalid, "a quote is not closed at the end of its field; if it is part of the secret, put that in the other kind of quotes")
		}
		return strings.ReplaceAll(found[1], `""`, `"`) + found[2] + found[3], rest, nil
	}
	end := strings.IndexAny(line, ends)
	if end < 0 {
		end = len(line)
	}
	field = strings.TrimSpace(line[:end])
	if strings.ContainsAny(field, " \t") {
		return "", "", dfs.Errorf(dfs.Invalid, "a field has a space in it; use one kind of separator, or put the field in quotes")
	}
	if strings.IndexAny(field, ",;") == 0 {
		return "", "", dfs.Errorf(dfs.Invalid, "a field begins with a separator; remove the space before it, or put the field in quotes")
	}
	return field, line[end:], nil
}
