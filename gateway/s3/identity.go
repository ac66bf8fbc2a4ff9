package s3

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// identity is who has signed a request. It is zero for an anonymous one, and in a cluster without keys.
type identity struct {
	accessKey string
	name      string // of the key
	key       string // its text, which the NameNodes accept
}

func (c *call) owner() string { return cmp.Or(c.identity.name, string(dfs.Anonymous)) }

// anonymous tells whether the request lacks a signature in a cluster that has keys.
func (c *call) anonymous() bool { return c.identity.accessKey == "" && !c.face.gate.Keyless() }

// secretsOf returns whose an access key is, and each secret that may have signed for it.
// Errors: dfs.NotFound, and those of any call.
func (f *Face) secretsOf(accessKey string) (identity, []string, error) {
	text, err := f.gate.KeyOf(accessKey)
	if err != nil {
		return identity{}, nil, err
	}
	secrets := make([]string, f.gate.KeyForms())
	for form := range secrets {
		secrets[form] = f.gate.KeyForm(text, form)
	}
	return identity{accessKey, accessKey, secrets[0]}, secrets, nil // an old form trusts an old CA
}

// enter gets the client that acts for the identity.
func (c *call) enter() (err error) {
	if c.user = c.face.gate.Anonymous; c.identity.key != "" {
		c.user, err = c.face.gate.Login(c.Context, c.identity.key)
	}
	return err
}
