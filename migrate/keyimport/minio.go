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

// export holds the files in iam-assets/ of the archive. Each is a JSON object whose keys are names.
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

// serviceAccount is an access key: a further credential of the user Parent.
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
	// The other files are required: without the groups, for example, a Deny could be missed.
	return cmp.Or(
		readFile(archive, "users.json", &e.users),
		readFile(archive, "policies.json", &e.policies),
		readFile(archive, "groups.json", &e.groups),
		readFile(archive, "svcaccts.json", &e.accounts),
		readFile(archive, "user_mappings.json", &e.userPolicies),
		readFile(archive, "group_mappings.json", &e.groupPolicies))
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
	if err == nil {
		err = dfs.CheckJSON(text)
	}
	if err != nil {
		return dfs.Errorf(dfs.Invalid, "%s in the archive is not JSON: %w", name, err)
	}
	if json.Unmarshal([]byte(text), into) != nil { // the error is dropped, because it could quote a secret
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
		if e.isDisabled(account) {
			key := rootKey
			if _, listed := e.users[account.Parent]; listed {
				key = keyName(account.Parent)
			}
			skipped = append(skipped, Skipped{
				Name: id, Reason: "it is disabled, or its user is",
				Disabled: DisabledAccessKey, Key: key, Secret: account.SecretKey,
			})
			continue
		}
		var err error
		if parent := byName[account.Parent]; parent != nil {
			err = parent.add(id, account)
		} else {
			err = e.whyNoParent(account)
		}
		if err != nil {
			reason := err.Error() + "; " + Limits(account.withoutSecret(id))
			skipped = append(skipped, Skipped{Name: id, Reason: reason, Fault: true})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.externalPolicies)) {
		skipped = append(skipped, Skipped{Name: name, Reason: "it signs in through LDAP or OIDC; it has the policies " + e.externalPolicies[name].Policy})
	}
	// Drop the root user's key if it has received no access key.
	users = slices.DeleteFunc(users, func(u User) bool { return len(u.Credentials) == 0 })
	return users, skipped, nil
}

// isDisabled tells whether an access key, or its parent, is disabled.
func (e *export) isDisabled(account serviceAccount) bool {
	return account.Status == "off" || account.Status == "disabled" || e.users[account.Parent].Status == "disabled"
}

// whyNoParent explains why the parent of an access key is not among the imported users.
func (e *export) whyNoParent(account serviceAccount) error {
	if _, listed := e.users[account.Parent]; listed {
		return fmt.Errorf("its user %s is not imported", account.Parent)
	}
	if account.hasExternalParent() {
		return fmt.Errorf("the rights of its user %s come from LDAP or OIDC, and are not in the archive", account.Parent)
	}
	return fmt.Errorf("its user %s is not in the archive; if that is MinIO's present root user, import again, and name it with --root-user", account.Parent)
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
		holder := taken[user.Key]
		takenByOther := holder != "" && holder != name
		if err == nil && takenByOther {
			err = fmt.Errorf("it would be key %s, as would the user %s", user.Key, holder)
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

// standardClaims are the claims that MinIO gives to every access key.
var standardClaims = []string{"accessKey", "parent", "exp", "sa-policy", "sessionPolicy", "sessionPolicy-extracted"}

// hasExternalParent tells whether the access key belongs to a user of LDAP or OIDC. Such a key inherits further claims
// from its user.
func (a serviceAccount) hasExternalParent() bool {
	for claim := range a.Claims {
		if !slices.Contains(standardClaims, claim) {
			return true
		}
	}
	return strings.Contains(a.Parent, "=") // as in a distinguished name of LDAP
}

// keyName derives a valid key name from a user name: "ann@example.com" becomes "ann_example.com".
func keyName(user string) string {
	name := strings.Map(func(r rune) rune {
		// Test r as the second character of a name, because the first has stricter rules.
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

// user converts one user, and merges all of the user's policies into one. User.Key is set even with an error.
func (e *export) user(name string) (User, error) {
	secret := e.users[name].SecretKey
	user := User{Key: keyName(name), Own: name, Credentials: []admin.SecretCredential{{ID: name, Secret: secret}}}
	if err := cmp.Or(dfs.CheckAccessKeyID(name), dfs.CheckSecretAccessKey(secret)); err != nil {
		return user, err
	}
	var all []Statement
	for _, policy := range e.policiesOf(name) {
		statements, err := translateForUser(e.policies[policy], name, user.Key)
		if err == nil {
			_, err = keyPolicy(statements) // checks each policy alone, so that the error can name it
		}
		if err != nil {
			return user, fmt.Errorf("policy %s: %w", policy, err)
		}
		all = append(all, statements...)
	}
	text, err := keyPolicy(all)
	user.Policy = &text
	return user, err
}

// policiesOf returns the names of the policies that apply to a user, directly or through groups.
func (e *export) policiesOf(user string) []string {
	names := strings.Split(e.userPolicies[user].Policy, ",")
	for groupName, group := range e.groups {
		if !slices.Contains(group.Members, user) {
			continue
		}
		if group.Status == "disabled" { // MinIO then denies its members everything
			return nil
		}
		names = append(names, strings.Split(e.groupPolicies[groupName].Policy, ",")...)
	}
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
	}
	slices.Sort(names)
	// A mapping may still name a deleted policy, which then has no effect.
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return e.policies[name] == nil })
}

// withoutSecret returns the credential of an access key: its ID, its expiry and its untranslated policy.
func (a serviceAccount) withoutSecret(id string) admin.SecretCredential {
	c := admin.SecretCredential{ID: id}
	if a.Expiration.Unix() > 0 {
		c.Expires = a.Expiration
	}
	var session struct {
		Version, ID string
		Statement   []json.RawMessage
	}
	// An empty policy means that the access key has the rights of its user. A policy that cannot be parsed must not
	// pass for an empty one.
	err := json.Unmarshal(a.SessionPolicy, &session)
	isEmpty := err == nil && session.Version == "" && session.ID == "" && len(session.Statement) == 0
	if !isEmpty {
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
	c := a.withoutSecret(id)
	c.Secret = a.SecretKey
	if c.SessionPolicy != "" {
		statements, err := translateForUser(a.SessionPolicy, u.Own, u.Key)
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

// translateForUser is translatePolicy for a policy of the MinIO user named user, who becomes the key named key. In
// this cluster ${aws:username} and ${aws:userid} expand to the key's name. So if the two names differ, the user's name
// is written in place of those variables.
func translateForUser(policy json.RawMessage, user, key string) ([]Statement, error) {
	text := string(policy)
	if key != user {
		if strings.ContainsAny(user, `*?$"\`) && strings.Contains(text, "${aws:user") {
			return nil, errors.New("it has a variable for a name that a policy cannot hold")
		}
		lower := strings.ToLower(text)
		if strings.Contains(lower, `"aws:username"`) || strings.Contains(lower, `"aws:userid"`) {
			return nil, errors.New("it has a condition on the name of the user, which cannot be that of a key")
		}
		text = strings.NewReplacer("${aws:username}", user, "${aws:userid}", user).Replace(text)
	}
	return translatePolicy(text)
}
