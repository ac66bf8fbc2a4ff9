package security

import (
	"cmp"
	"context"
	"crypto/hmac"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// bucketsDir returns the setting s3-root. Bucket names in a policy refer to that directory, unless the request names
// another.
func (s *Security) bucketsDir() (dir string) {
	s.State.Read(func(state *fsm.State) {
		values, _ := state.Config()
		dir = clusterconfig.Table(values).Resolve(clusterconfig.S3Root).Value
	})
	return dir
}

// importKey gives a key its policy and S3 credentials from another system, and creates the key if that is asked for.
func (s *Security) importKey(c *api.Request) (api.Reply, error) {
	var request protocol.ImportRequest
	if err := decodeAbout(c, &request, &request.ID); err != nil {
		return api.Reply{}, err
	}
	k := s.Guard.Keyring()
	buckets, badBuckets := dfs.ParsePath(cmp.Or(request.Buckets, s.bucketsDir()))
	grants, badGrant := dfs.ParseGrants(request.Grants)
	sealed, err := k.Seal(request.ID, credential.NewKeySecret())
	if err := cmp.Or(badBuckets, badGrant, err, checkNewKeyPolicy(request.Policy)); err != nil {
		return api.Reply{}, err
	}
	command := &fsm.ImportKey{ID: request.ID, Grants: grants, Buckets: buckets, Policy: request.Policy}
	if request.Create {
		command.Secret = &sealed
	}
	for _, given := range request.Credentials {
		if err := cmp.Or(dfs.CheckAccessKeyID(given.ID), dfs.CheckSecretAccessKey(given.Secret), checkKeyPolicy(&given.Session)); err != nil {
			return api.Reply{}, err
		}
		added := fsm.ImportedCredential{ID: given.ID, Session: given.Session}
		if !given.Expires.IsZero() {
			added.Expires = max(1, given.Expires.UnixMilli()) // 0 would mean never
		}
		if added.Secret, err = s.sealCredential(k, given.ID, given.Secret); err != nil {
			return api.Reply{}, err
		}
		command.Add = append(command.Add, added)
	}
	var unchanged bool
	s.State.Read(func(state *fsm.State) { unchanged = isImported(state, command) })
	_, response, err := s.change(c, command, endTokensIfNeeded)
	response.Unchanged = unchanged
	return api.OK(response), err
}

// isImported tells whether the state already has the key, the policy and the credentials of an import.
func isImported(state *fsm.State, command *fsm.ImportKey) bool {
	isPolicy := func(policy access.KeyPolicy, text string) bool {
		return policy.Policy.String() == text && (text == "" || policy.Root == command.Buckets)
	}
	key := state.Key(command.ID)
	if key == nil {
		return false
	}
	if command.Policy != nil && !isPolicy(key.Policy, *command.Policy) {
		return false
	}
	for _, added := range command.Add {
		old := state.Credential(added.ID)
		if old == nil {
			return false
		}
		// The sealed texts can be compared, because sealCredential keeps the text of an unchanged secret.
		sameSecret := hmac.Equal([]byte(old.Secret.Text), []byte(added.Secret.Text))
		if !sameSecret || old.Expires != added.Expires || !isPolicy(old.Session, added.Session) {
			return false
		}
	}
	return true
}

// checkNewKeyPolicy validates a new policy, more strictly than checkKeyPolicy. A nil or empty text passes.
func checkNewKeyPolicy(text *string) error {
	if text == nil || *text == "" {
		return nil
	}
	return iam.CheckNewKeyPolicy(*text)
}

// checkKeyPolicy refuses a policy that Apply would refuse, to keep it out of the log. It is the lenient check, for
// policies that may come from a restore.
func checkKeyPolicy(text *string) (err error) {
	if text != nil && *text != "" {
		_, err = iam.ParseKeyPolicy(*text)
	}
	return err
}

// sealCredential seals the secret of an imported credential. If the secret has not changed, it returns the stored
// sealed text, so that the credential keeps its generation and requests under way go on.
func (s *Security) sealCredential(k *api.Keyring, id, secret string) (access.Sealed, error) {
	var old *access.Credential
	s.State.Read(func(state *fsm.State) { old = state.Credential(id) })
	if old != nil && old.Secret.By == k.Policy.InUse() {
		known, err := k.OpenText(credentialLabel(id), old.Secret)
		if err == nil && hmac.Equal([]byte(known), []byte(secret)) {
			return old.Secret, nil
		}
	}
	return k.SealText(credentialLabel(id), secret)
}

// credentialLabel is the label under which a credential's secret is sealed. Messages name the credential by it.
func credentialLabel(id string) string { return "credential " + id }

func (s *Security) getKeyPolicy(c *api.Request) (api.Reply, error) {
	id, err := dfs.ParseKeyID(c.PathValue("id"))
	if err != nil {
		return api.Reply{}, err
	}
	var key *access.Key
	s.State.Read(func(state *fsm.State) { key = state.Key(id) })
	if key == nil {
		return api.Reply{}, dfs.Errorf(dfs.NotFound, "there is no key %s; 'dfs admin key ls' lists them", id)
	}
	return api.OK(protocol.KeyPolicyReply{Policy: key.Policy.Policy.String(), Buckets: key.Policy.Root.String()}), nil
}

func (s *Security) listCredentials(*api.Request) (api.Reply, error) {
	var all []*access.Credential
	s.State.Read(func(state *fsm.State) { all = state.Credentials() })
	k := s.Guard.Keyring()
	return api.OK(&api.Stream{Write: func(e *api.Encoder) error {
		return e.Object(protocol.CredentialsReply{Credentials: []protocol.Credential{}}, "credentials", len(all), func(i int) any {
			_, usable := k.Secret(all[i].Secret.By)
			shown := protocol.Credential{ID: all[i].ID, Key: all[i].Key, Session: all[i].Session.Policy != nil, Lost: !usable}
			if all[i].Expires != 0 {
				shown.Expires = time.UnixMilli(all[i].Expires).UTC()
			}
			return shown
		})
	}}), nil
}

func (s *Security) removeCredential(c *api.Request) (api.Reply, error) {
	var request protocol.NameRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := dfs.CheckAccessKeyID(request.Name); err != nil {
		return api.Reply{}, err
	}
	c.Subject = request.Name
	_, response, err := s.change(c, &fsm.RemoveCredential{ID: request.Name}, endTokensIfNeeded)
	return api.OK(response), err
}

// resealTexts starts tasks that encrypt the secrets of imported credentials, the tokens of webhooks, and the client
// secrets of providers again, under the cluster's secret in use. The caller waits for the tasks.
func (s *Security) resealTexts(ctx context.Context, k *api.Keyring, tasks *errgroup.Group) {
	var credentials []*access.Credential
	var webhooks []fsm.Webhook
	var providers []*access.Provider
	s.State.Read(func(state *fsm.State) {
		credentials, webhooks, providers = state.Credentials(), state.Webhooks(), state.Providers()
	})
	reseal := func(label string, old access.Sealed, command func(access.Sealed) fsm.Command) {
		text, err := k.OpenText(label, old)
		if err != nil {
			return // what cannot be opened is lost, with or without this rotation
		}
		if text == "" || old.By == k.Policy.InUse() {
			return
		}
		tasks.Go(func() error {
			sealed, err := k.SealText(label, text)
			if err == nil {
				_, err = s.State.Propose(ctx, command(sealed), fsm.RequestInfo{})
			}
			return err
		})
	}
	for _, c := range credentials {
		reseal(credentialLabel(c.ID), c.Secret, func(sealed access.Sealed) fsm.Command {
			return &fsm.ResealText{Name: c.ID, Old: c.Secret.Text, New: sealed}
		})
	}
	for _, w := range webhooks {
		reseal(api.WebhookLabel(w.Name), w.Token, func(sealed access.Sealed) fsm.Command {
			return &fsm.ResealText{Webhook: true, Name: w.Name, Old: w.Token.Text, New: sealed}
		})
	}
	for _, p := range providers {
		reseal(providerLabel(p.Name), p.ClientSecret, func(sealed access.Sealed) fsm.Command {
			return &fsm.ResealProvider{Name: p.Name, Old: p.ClientSecret.Text, New: sealed}
		})
	}
}
