package keyimport

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/textfile"
)

// export is the files in iam-assets/ of the archive, each an object by name.
type export struct {
	policies map[string]json.RawMessage
	users    map[string]struct{ SecretKey, Status string }
	groups   map[string]struct {
		Status  string
		Members []string
	}
	accounts                    map[string]serviceAccount
	userPolicies, groupPolicies map[string]mapping
	externalPolicies            map[string]mapping // of users of LDAP and OIDC
}

type serviceAccount struct {
	Parent, SecretKey, Status string
	SessionPolicy             json.RawMessage
	Claims                    map[string]json.RawMessage
	Expiration                time.Time // the year 1 or 1970 for never
}

// mapping names policies, with commas between them.
type mapping struct{ Policy string }

func (e *export) read(data []byte) error {
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "the zip archive is damaged or cut off: %w", err)
	}
	if _, err := fs.Stat(archive, "iam-assets/stsuser_mappings.json"); err == nil {
		if err := readFile(archive, "stsuser_mappings.json", &e.externalPolicies); err != nil {
			return err
		}
	}
	// The others are required: without the groups, say, a deny could be missed.
	return cmp.Or(
		readFile(archive, "users.json", &e.users), readFile(archive, "policies.json", &e.policies), readFile(archive, "groups.json", &e.groups),
		readFile(archive, "svcaccts.json", &e.accounts), readFile(archive, "user_mappings.json", &e.userPolicies), readFile(archive, "group_mappings.json", &e.groupPolicies))
}

func readFile(archive *zip.Reader, name string, into any) error {
	name = "iam-assets/" + name
	file, err := archive.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return dfs.Errorf(dfs.Invalid, "the archive has no %s; make it with 'mc admin cluster iam export'", name)
	}
	var content []byte
	if err == nil {
		defer file.Close()
		content, err = io.ReadAll(io.LimitReader(file, MaxInput+1))
	}
	switch {
	case err != nil:
		return dfs.Errorf(dfs.Invalid, "%s in the archive cannot be read: %w", name, err)
	case len(content) > MaxInput:
		return dfs.Errorf(dfs.Invalid, "%s in the archive has more than %d bytes", name, MaxInput)
	}
	text, err := textfile.Decode(content)
	if err := cmp.Or(err, dfs.CheckJSON(text)); err != nil {
		return dfs.Errorf(dfs.Invalid, "%s in the archive is not JSON: %w", name, err)
	}
	if json.Unmarshal([]byte(text), into) != nil { // the decoder would quote a value
		return dfs.Errorf(dfs.Invalid, "%s in the archive is not the JSON that MinIO writes", name)
	}
	return nil
}

// readMinIO turns each user of an archive into a User, and each service account (access key) into a further
// credential of its parent. For root, see Read.
func readMinIO(data []byte, root string) (users []User, skipped []Skipped, _ error) {
	var e export
	if err := e.read(data); err != nil {
		return nil, nil, err
	}
	users, skipped = e.allUsers()
	if _, listed := e.users[root]; root != "" && !listed {
		users = append(users, User{Key: rootKey, Own: root, Root: true, Policy: new(rootPolicy)})
	}
	byName := make(map[string]*User)
	for i := range users {
		byName[users[i].Own] = &users[i]
	}
	for _, id := range slices.Sorted(maps.Keys(e.accounts)) {
		account := e.accounts[id]
		parent := byName[account.Parent]
		_, listed := e.users[account.Parent]
		var err error
		switch {
		case account.Status == "off" || account.Status == "disabled" || e.users[account.Parent].Status == "disabled":
			key := rootKey
			if listed {
				key = keyName(account.Parent)
			}
			skipped = append(skipped, Skipped{Name: id, Reason: "it is disabled, or its user is", Disabled: DisabledAccessKey, Key: key, Secret: account.SecretKey})
			continue
		case parent != nil: // the usual case
			err = parent.add(id, account)
		case listed:
			err = fmt.Errorf("its user %s is not imported", account.Parent)
		case account.signsInElsewhere():
			err = fmt.Errorf("the rights of its user %s come from LDAP or OIDC, and are not in the archive", account.Parent)
		default:
			err = fmt.Errorf("its user %s is not in the archive; if that is MinIO's present root user, import again, and name it with --root-user", account.Parent)
		}
		if err != nil {
			skipped = append(skipped, Skipped{Name: id, Reason: err.Error() + "; " + Limits(account.limits(id)), Fault: true})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.externalPolicies)) {
		skipped = append(skipped, Skipped{Name: name, Reason: "it signs in through LDAP or OIDC; it has the policies " + e.externalPolicies[name].Policy})
	}
	return slices.DeleteFunc(users, func(u User) bool { return len(u.Credentials) == 0 }), skipped, nil
}

// allUsers converts the users of the archive. If two names map to the same key name, a user whose name needs no
// change gets that key, or else the first in sorted order. The other user is skipped.
func (e *export) allUsers() (users []User, skipped []Skipped) {
	taken := map[string]string{rootKey: "root"} // user names, by the key that they get
	for name := range e.users {
		if keyName(name) == name && name != rootKey {
			taken[name] = name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.users)) {
		user, err := e.user(name)
		if other := cmp.Or(taken[user.Key], name); err == nil && other != name {
			err = fmt.Errorf("it would be key %s, as would the user %s", user.Key, other)
		}
		switch {
		case e.users[name].Status == "disabled":
			skipped = append(skipped, Skipped{Name: name, Reason: "it is disabled", Disabled: DisabledUser, Key: user.Key, Secret: e.users[name].SecretKey})
		case err != nil:
			skipped = append(skipped, Skipped{Name: name, Reason: fmt.Sprintf("%v; it has the policies %v", err, e.policiesOf(name)), Fault: true})
		default:
			taken[user.Key] = name
			users = append(users, user)
		}
	}
	return users, skipped
}

// All access keys of MinIO's root user become credentials of one key, rootKey. That key has no grants, so they can
// do only what their policies allow. It is not named after the root user, who is often called admin.
const (
	rootKey    = "minio-root-keys"
	rootPolicy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`
)

// ownClaims are those that MinIO gives to every access key.
var ownClaims = []string{"accessKey", "parent", "exp", "sa-policy", "sessionPolicy", "sessionPolicy-extracted"}

// signsInElsewhere recognizes the access key of a user of LDAP or OIDC, which inherits that user's claims.
func (a serviceAccount) signsInElsewhere() bool {
	for claim := range a.Claims {
		if !slices.Contains(ownClaims, claim) {
			return true
		}
	}
	return strings.Contains(a.Parent, "=") // as in a distinguished name
}

// keyName derives a valid key name from a user name: "ann@example.com" becomes "ann_example.com".
func keyName(user string) string {
	name := strings.Map(func(r rune) rune {
		if _, err := dfs.ParseKeyID("a" + string(r)); err != nil {
			return '_'
		}
		return r
	}, user)
	name = strings.TrimLeft(name, "._-")
	if name == "" || name == admin.Anonymous {
		name = "user-" + name
	}
	return name[:min(len(name), dfs.MaxNodeIDLength)]
}

func (e *export) user(name string) (User, error) {
	user := User{Key: keyName(name), Own: name, Credentials: []admin.SecretCredential{{ID: name, Secret: e.users[name].SecretKey}}}
	if err := cmp.Or(dfs.CheckAccessKeyID(name), dfs.CheckSecretAccessKey(e.users[name].SecretKey)); err != nil {
		return user, err
	}
	var all []Statement
	for _, policy := range e.policiesOf(name) {
		some, err := translate(e.policies[policy], name, user.Key)
		if err == nil {
			_, err = keyPolicy(some)
		}
		if err != nil {
			return user, fmt.Errorf("policy %s: %w", policy, err)
		}
		all = append(all, some...)
	}
	text, err := keyPolicy(all)
	user.Policy = &text
	return user, err
}

// policiesOf returns the names of the policies that apply to a user, directly or through groups.
func (e *export) policiesOf(user string) []string {
	names := strings.Split(e.userPolicies[user].Policy, ",")
	for group, about := range e.groups {
		if !slices.Contains(about.Members, user) {
			continue
		}
		if about.Status == "disabled" { // MinIO then denies its members everything
			return nil
		}
		names = append(names, strings.Split(e.groupPolicies[group].Policy, ",")...)
	}
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	slices.Sort(names)
	// A mapping outlives its policy, and then means nothing.
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return e.policies[name] == nil })
}

// limits returns the credential of an access key without its secret, and with MinIO's text of its policy.
func (a serviceAccount) limits(id string) admin.SecretCredential {
	c := admin.SecretCredential{ID: id}
	if a.Expiration.Unix() > 0 {
		c.Expires = a.Expiration
	}
	var session struct {
		Version, ID string
		Statement   []json.RawMessage
	}
	// An empty policy means that the access key has the rights of its user. One that cannot be parsed counts as a
	// policy.
	if json.Unmarshal(a.SessionPolicy, &session) != nil || session.Version != "" || session.ID != "" || len(session.Statement) > 0 {
		c.SessionPolicy = string(a.SessionPolicy)
	}
	return c
}

// Limits describes the policy and the expiry of a credential that is not imported.
func Limits(c admin.SecretCredential) string {
	expiry := "does not expire"
	if !c.Expires.IsZero() {
		expiry = "expires at " + c.Expires.UTC().Format(time.RFC3339)
	}
	if c.SessionPolicy == "" {
		return "it " + expiry + ", and has no policy but that of its user"
	}
	return "it " + expiry + ", and has the policy " + c.SessionPolicy
}

// add gives the user a credential for one of its access keys.
func (u *User) add(id string, a serviceAccount) error {
	if err := cmp.Or(dfs.CheckAccessKeyID(id), dfs.CheckSecretAccessKey(a.SecretKey)); err != nil {
		return err
	}
	c := a.limits(id)
	c.Secret = a.SecretKey
	if c.SessionPolicy != "" {
		statements, err := translate(a.SessionPolicy, u.Own, u.Key)
		if err != nil {
			return err
		}
		if len(statements) == 0 { // nothing in it is about S3, so it allows nothing here
			statements = []Statement{{"Effect": "Deny", "Action": "*", "Resource": "*"}}
		}
		if c.SessionPolicy, err = keyPolicy(statements); err != nil {
			return err
		}
	}
	u.Credentials = append(u.Credentials, c)
	return nil
}

// translate is translatePolicy for the policy of a user who becomes key. Here ${aws:username} and ${aws:userid}
// expand to the name of the key. So if the two names differ, translate writes the user's name in their place.
func translate(policy json.RawMessage, user, key string) ([]Statement, error) {
	text := string(policy)
	if key != user { // the variable would be the name of the key
		if strings.ContainsAny(user, `*?$"\`) && strings.Contains(text, "${aws:user") {
			return nil, errors.New("it has a variable for a name that a policy cannot hold")
		}
		if lower := strings.ToLower(text); strings.Contains(lower, `"aws:username"`) || strings.Contains(lower, `"aws:userid"`) {
			return nil, errors.New("it has a condition on the name of the user, which cannot be that of a key")
		}
		text = strings.NewReplacer("${aws:username}", user, "${aws:userid}", user).Replace(text)
	}
	return translatePolicy(text)
}
