package access

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxTokens = 64

// Token is what the cluster knows of a token with which a server joins.
type Token struct {
	Hash    dfs.Fingerprint // SHA-256 of its secret
	Expires int64           // Unix milliseconds
}

// Token returns the token with a hash, and whether there is one. It may have expired.
func (p *Policy) Token(hash dfs.Fingerprint) (Token, bool) {
	if i := slices.IndexFunc(p.Tokens, func(t Token) bool { return t.Hash == hash }); i >= 0 {
		return p.Tokens[i], true
	}
	return Token{}, false
}

// AddToken adds a token. Expired tokens stay until the list is full, so that their holders can be told that they
// have expired. Errors: dfs.Exists, dfs.TooLarge.
func (p *Policy) AddToken(token Token, now int64) (*Policy, error) {
	if _, there := p.Token(token.Hash); there {
		return nil, dfs.Errorf(dfs.Exists, "there is such a token already")
	}
	next := *p
	next.Tokens = slices.Clone(p.Tokens)
	if len(next.Tokens) >= maxTokens {
		next.Tokens = slices.DeleteFunc(next.Tokens, func(t Token) bool { return t.Expires <= now })
	}
	if len(next.Tokens) >= maxTokens {
		return nil, dfs.Errorf(dfs.TooLarge, "a cluster has at most %d valid tokens; one serves any number of machines, and 'dfs admin token revoke' ends one", maxTokens)
	}
	next.Tokens = append(next.Tokens, token)
	return &next, nil
}

// RemoveToken revokes a token. Errors: dfs.NotFound.
func (p *Policy) RemoveToken(hash dfs.Fingerprint) (*Policy, error) {
	if _, there := p.Token(hash); !there {
		return nil, dfs.Errorf(dfs.NotFound, "there is no such token; 'dfs admin token ls' lists them")
	}
	next := *p
	next.Tokens = slices.DeleteFunc(slices.Clone(p.Tokens), func(t Token) bool { return t.Hash == hash })
	return &next, nil
}

// CodeTokens writes the section of the tokens, or reads it into a policy that is new.
func (p *Policy) CodeTokens(x *document.Coder) {
	section(x, "tokens", &p.Tokens, maxTokens, func(t *Token) {
		document.Text(x, "hash", &t.Hash)
		document.Int(x, "expires_ms", &t.Expires)
	})
}
