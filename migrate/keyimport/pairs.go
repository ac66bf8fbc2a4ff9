package keyimport

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// MaxInput bounds the input, and each file in an archive, in bytes.
const MaxInput = 64 << 20

// User is a key to create or update, with the policy and the credentials to give it.
type User struct {
	Key         string
	Policy      *string // nil leaves that of the key alone
	Credentials []admin.SecretCredential
	// Own is the access key ID of the MinIO user itself, or "" for other input. If the key exists already and lacks
	// that credential, it belongs to somebody else.
	Own string
	// Root marks the key for the access keys of MinIO's root user. It gets no grants, and no credential Own.
	Root bool
}

// Skipped is a user or a credential that is not imported.
type Skipped struct {
	Name, Reason string
	Fault        bool     // it works at the source, but will not work here
	Disabled     Disabled // at MinIO, so it must not work here either
	Key          string   // with Disabled: the key that an earlier import would have given it
	Secret       string   // with Disabled: tells it from another credential with the same ID
}

// Disabled says what is disabled. The zero value is nothing.
type Disabled int

// What can be disabled.
const (
	DisabledUser Disabled = iota + 1
	DisabledAccessKey
)

// IsArchive tells whether the input is MinIO's, and so has all credentials of its source.
func IsArchive(data []byte) bool {
	return bytes.HasPrefix(data, []byte("PK\x03\x04")) || bytes.HasPrefix(data, []byte("PK\x05\x06")) // a zip file, or an empty one
}

// Read parses a list of pairs or a MinIO archive. root is the name of MinIO's root user, or "". The archive cannot
// tell that name: the root user appears only as the parent of access keys, and so does a former root user, whose
// access keys MinIO refuses. Errors: dfs.Invalid.
func Read(data []byte, root string) ([]User, []Skipped, error) {
	switch {
	case len(data) > MaxInput:
		return nil, nil, dfs.Errorf(dfs.Invalid, "the input has more than %d bytes", MaxInput)
	case IsArchive(data):
		return readMinIO(data, root)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, nil, err
	}
	return readPairs(strings.ReplaceAll(text, "\r", "\n"))
}

// readPairs reads lines of ACCESS_KEY_ID SECRET [KEY], below their titles if they have any. One bad
// line refuses all.
func readPairs(text string) (users []User, skipped []Skipped, _ error) {
	seen, number, titles := make(map[string]bool), 0, ""
	refuse := func(err error) ([]User, []Skipped, error) {
		return nil, nil, dfs.Errorf(dfs.Invalid, "line %d: %w", number, err)
	}
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSpace(textfile.TrimMark(line))
		// Skip comments, empty rows and ruler lines such as "---+---".
		if strings.HasPrefix(line, "#") || strings.Trim(line, `-=+|,;" `+"\t") == "" {
			continue
		}
		isTitles := line == titles        // the titles again, as in files that were joined
		if users == nil && titles == "" { // the first line may have titles
			var err error
			if isTitles, err = isTitleLine(line); err != nil {
				return refuse(err)
			}
		}
		if users != nil && titles == "" && expectedTitles.MatchString(titlesOf(line)) {
			return refuse(errors.New("these are column titles, so the lines above are no pairs; begin those with #"))
		}
		if isTitles {
			titles = line
			skipped = append(skipped, Skipped{Name: fmt.Sprint("line ", number), Reason: "it has the titles of the columns"})
			continue
		}
		fields, err := splitFields(line)
		if err != nil {
			return refuse(err)
		}
		user, err := readPair(fields)
		if err != nil {
			return refuse(err)
		}
		if seen[fields[0]] {
			return refuse(errors.New("an earlier line has the same access key ID"))
		}
		seen[fields[0]] = true
		if i := slices.IndexFunc(users, func(u User) bool { return u.Key == user.Key }); i >= 0 {
			users[i].Credentials = append(users[i].Credentials, user.Credentials...)
		} else {
			users = append(users, user)
		}
	}
	if users == nil && titles != "" {
		return nil, nil, dfs.Errorf(dfs.Invalid, "the input has only column titles; if that line is a pair, put the line ACCESS_KEY_ID SECRET above it")
	}
	if users == nil {
		return nil, nil, dfs.Errorf(dfs.Invalid, "the input has neither lines of ACCESS_KEY_ID SECRET [KEY] nor a zip archive")
	}
	return users, skipped, nil
}

func readPair(fields []string) (User, error) {
	if len(fields) < 2 || len(fields) > 3 {
		return User{}, dfs.Errorf(dfs.Invalid, "write ACCESS_KEY_ID SECRET [KEY], with spaces or commas between them")
	}
	key := fields[0]
	if len(fields) == 3 {
		key = fields[2]
	}
	err := cmp.Or(dfs.CheckAccessKeyID(fields[0]), dfs.CheckSecretAccessKey(fields[1]))
	if _, bad := dfs.ParseKeyID(key); err == nil && (bad != nil || key == admin.Anonymous) {
		err = dfs.Errorf(dfs.Invalid, "name the key in a third column, by up to %d letters, digits, '.', '_' or '-'", dfs.MaxNodeIDLength)
	}
	return User{Key: key, Credentials: []admin.SecretCredential{{ID: fields[0], Secret: fields[1]}}}, err
}
