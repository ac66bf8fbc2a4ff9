package keyimport

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxInput bounds the input, and each file in an archive, in bytes.
const MaxInput = 64 << 20

// User is a key with what it is to get.
type User struct {
	Key         string
	Policy      *string // nil leaves that of the key alone
	Credentials []admin.SecretCredential
	// Own is the access key ID of a user from MinIO. A key that exists and does not have it is
	// somebody else's.
	Own string
}

// Skipped is a user or a credential that is not imported.
type Skipped struct {
	Name, Reason string
	Fault        bool // it works where it comes from, and will not here
}

// Read takes either kind of input. Errors: dfs.Invalid.
func Read(data []byte) ([]User, []Skipped, error) {
	switch {
	case len(data) > MaxInput:
		return nil, nil, dfs.Errorf(dfs.Invalid, "the input has more than %d bytes", MaxInput)
	case bytes.HasPrefix(data, []byte("PK\x03\x04")), bytes.HasPrefix(data, []byte("PK\x05\x06")):
		return readMinIO(data)
	}
	users, err := readPairs(string(data))
	return users, nil, err
}

// readPairs reads lines of ACCESS_KEY_ID SECRET [KEY]. One bad line refuses all.
func readPairs(text string) (users []User, _ error) {
	seen, number := make(map[string]bool), 0
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		number++
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		user, err := readPair(fields)
		if err == nil && seen[fields[0]] {
			err = dfs.Errorf(dfs.Invalid, "an earlier line has the same access key ID")
		}
		if err != nil {
			return nil, dfs.Errorf(dfs.Invalid, "line %d: %w", number, err)
		}
		seen[fields[0]] = true
		if i := slices.IndexFunc(users, func(u User) bool { return u.Key == user.Key }); i >= 0 {
			users[i].Credentials = append(users[i].Credentials, user.Credentials...)
		} else {
			users = append(users, user)
		}
	}
	if users == nil {
		return nil, dfs.Errorf(dfs.Invalid, "the input has neither lines of ACCESS_KEY_ID SECRET [KEY] nor a zip archive")
	}
	return users, nil
}

func readPair(fields []string) (User, error) {
	if len(fields) < 2 || len(fields) > 3 {
		return User{}, dfs.Errorf(dfs.Invalid, "write ACCESS_KEY_ID SECRET [KEY], with spaces between them")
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
