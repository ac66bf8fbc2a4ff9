package gateway

import (
	"context"
	"crypto/sha256"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/auth/audit"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	maxUsers   = 256  // users whose clients are cached, with their connections
	maxSigners = 4096 // access key IDs whose secrets are cached
)

// User makes calls with somebody's key.
type User struct {
	*client.Client
	Name   string       // of the key; "" without one
	Person audit.Person // what else the audit log says of the user
}

// chunkSize returns the cluster's setting, as far as the client of this user has heard of it.
func (u User) chunkSize() int64 {
	if u.Client == nil {
		return dfs.DefaultChunkSize
	}
	return u.ChunkSize()
}

// newUser returns a user with a client of its own, whose client.Config.Credential is proof.
func (g *Gateway) newUser(name, proof string) (User, error) {
	config := g.config.Client
	config.Credential = proof
	c, err := client.New(config)
	return User{Client: c, Name: name}, err
}

// Login verifies the text of a key and returns its user, which is cached. Errors: dfs.Unauthenticated, and those of
// any call.
func (g *Gateway) Login(ctx context.Context, text string) (User, error) {
	if g.Keyless() {
		return g.Anonymous, nil
	}
	hash := sha256.Sum256([]byte(text))
	if known, ok := g.users.Get(hash); ok {
		return known, nil
	}
	key, err := credential.ParseKey(credential.Clean(text))
	if err != nil {
		return User{}, dfs.Errorf(dfs.Unauthenticated, "the password must be a key, as 'dfs admin key new' prints it: %w", err)
	}
	if err := g.lookupSlots.Acquire(ctx, 1); err != nil {
		return User{}, err
	}
	defer g.lookupSlots.Release(1)
	user, err := g.newUser(string(key.ID), g.localForm(key))
	if err != nil {
		return User{}, err
	}
	who, err := admin.New(user.Client).Whoami(ctx, admin.Current)
	if err != nil {
		user.Close()
		return User{}, err
	}
	if who.Temporary != nil { // the text of a temporary credential has its own ID, not the name of its key
		user.Name = who.Temporary.Key
		user.Person = PersonOf(*who.Temporary, who.User)
	}
	if earlier, found, _ := g.users.PeekOrAdd(hash, user); found { // a concurrent Login was faster
		user.Close()
		return earlier, nil
	}
	return user, nil
}

// PersonOf returns what the audit log says of a temporary credential. The user may be nil.
func PersonOf(c admin.TemporaryCredential, user *admin.User) audit.Person {
	person := audit.Person{Credential: c.ID, SessionName: c.SessionName}
	if user != nil {
		person.Issuer, person.Sub = user.Issuer, user.Subject
	}
	return person
}
