package security

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// A key that signs by itself has no credential, and does not expire.
const (
	noCredential = ""
	noExpiry     = 0
)

// getSigners gives a gateway the secrets with which a request under an access key ID may be signed. The ID can name
// a temporary credential, an imported credential, or a key. A key has several valid strings; see textsOf.
func (s *Security) getSigners(c *api.Request) (api.Reply, error) {
	id := c.Query.Get(protocol.QueryAccessKey)
	if err := dfs.CheckAccessKeyID(id); err != nil {
		return api.Reply{}, err
	}
	c.Subject = id
	var temporary *access.Temporary
	var imported *access.Credential
	// The key that has this ID, and the keys that own a credential with it. Each is nil unless the gateway may serve it.
	var named, ofTemporary, ofImported *access.Key
	err := s.State.ReadAs(c.By, func(v fsm.View, state *fsm.State) error {
		// servedKey returns nil for dfs.Anonymous, and for a key that the gateway can neither act as nor manage.
		servedKey := func(name dfs.KeyID, credential string) *access.Key {
			key := state.Key(name)
			if name == dfs.Anonymous || !c.By.Covers(name, credential) && !v.Manages(key) {
				return nil
			}
			return key
		}
		named = servedKey(dfs.KeyID(id), noCredential)
		if temporary = state.Temporary(id); temporary != nil {
			ofTemporary = servedKey(temporary.Key, id)
		}
		if imported = state.Credential(id); imported != nil {
			ofImported = servedKey(imported.Key, id)
		}
		return nil
	})
	k := s.Guard.Keyring()
	var reply protocol.SignersReply
	if ofTemporary != nil {
		reply.Signers = temporarySigners(k, ofTemporary, temporary)
	}
	if ofImported != nil {
		if secret, err := k.OpenText(credentialLabel(id), imported.Secret); err == nil { // a lost secret signs nothing
			signer := signerOf(ofImported, imported.Generation, id, imported.Expires)
			signer.Secret = secret
			reply.Signers = append(reply.Signers, signer)
		}
	}
	if named != nil {
		signer := signerOf(named, named.Generation, noCredential, noExpiry)
		reply.Signers = append(reply.Signers, withSecrets(signer, textsOf(k, named))...)
	}
	if err == nil && reply.Signers == nil {
		err = dfs.Errorf(dfs.NotFound, "there is no key or S3 credential %s that this gateway may serve", id)
	}
	return api.OK(reply), err
}

// signerOf returns a signer without its secret. expires is in Unix milliseconds, or noExpiry.
func signerOf(key *access.Key, generation uint64, credential string, expires int64) protocol.S3Signer {
	behalf := protocol.Behalf{Key: key.ID, Generation: generation, Credential: credential}
	signer := protocol.S3Signer{Key: key.ID, Behalf: behalf.String(), Credential: credential}
	if expires != noExpiry {
		signer.Expires = time.UnixMilli(expires).UTC()
	}
	if key.User != nil {
		signer.Issuer, signer.Subject = key.User.Issuer, key.User.Subject
	}
	return signer
}

// withSecrets returns a copy of a signer for each secret.
func withSecrets(signer protocol.S3Signer, secrets []string) (all []protocol.S3Signer) {
	for _, secret := range secrets {
		signer.Secret = secret
		all = append(all, signer)
	}
	return all
}

// temporarySigners returns the ways to sign with a temporary credential: its S3 secret with a session token. The
// credential of a login can also sign with its own string and no token, as a key does.
func temporarySigners(k *api.Keyring, key *access.Key, t *access.Temporary) []protocol.S3Signer {
	opened, err := k.Open(key)
	if err != nil {
		return nil // a lost key signs nothing
	}
	derived := opened.Temporary(t.ID, t.Generation)
	signer := signerOf(key, t.Generation, t.ID.String(), t.Expires)
	signer.SessionName = t.Name
	withToken := signer
	withToken.Secret, withToken.Token = derived.S3Secret(), derived.SessionToken(signer.Expires)
	all := []protocol.S3Signer{withToken}
	if t.Login {
		all = append(all, withSecrets(signer, formsOf(k, derived))...)
	}
	return all
}
