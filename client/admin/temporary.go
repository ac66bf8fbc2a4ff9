package admin

import (
	"context"
	"net/url"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file issues, lists and revokes credentials that expire, like those of AWS STS. All of it needs a secured
// cluster.

// Session holds the options of a temporary credential for S3.
type Session struct {
	TTL     time.Duration // in whole seconds; 0 means an hour
	Policy  string        // an IAM policy of at most 2 KiB that narrows the key's rights; "" for none
	Buckets string        // the directory of the buckets that Policy names; "" means the cluster's s3-root
	Name    string        // for the audit log; at most 64 bytes
}

func (s Session) request() protocol.Session {
	return protocol.Session{TTLSeconds: wholeSeconds(s.TTL), Policy: s.Policy, Buckets: s.Buckets, Name: s.Name}
}

// wholeSeconds rounds up to seconds, and returns -1 for a negative duration. So only a zero duration becomes 0,
// which selects the default.
func wholeSeconds(d time.Duration) int64 {
	if d < 0 {
		return -1
	}
	return int64((d + time.Second - 1) / time.Second)
}

// TemporaryCredential is a credential that stands for a key until it expires, without its secrets.
type TemporaryCredential struct {
	ID            string    `json:"id"` // its access key ID
	Key           string    `json:"key"`
	Created       time.Time `json:"created"`
	Expires       time.Time `json:"expires"`
	Login         bool      `json:"login,omitempty"` // all protocols accept it, and not only S3
	SessionPolicy bool      `json:"session_policy,omitempty"`
	SessionName   string    `json:"session_name,omitempty"`

	Rights *CredentialRights `json:"rights,omitempty"` // set only by Client.TemporaryCredentials
}

// CredentialRights is what a temporary credential has at present. A session policy narrows it.
type CredentialRights struct {
	Groups []string `json:"groups,omitempty"`
	Grants []string `json:"grants,omitempty"`
	// SharedGroups marks a workload's credential that was issued below feature level 9, where all credentials of one
	// subject shared their groups. Groups then comes from the subject's last token, which may have been another job's.
	SharedGroups bool `json:"shared_groups,omitempty"`
}

// Issued is a new temporary credential with its secrets.
type Issued struct {
	TemporaryCredential
	SecretAccessKey string `json:"secret_access_key"`
	SessionToken    string `json:"session_token"`
	Text            string `json:"text,omitempty"` // only for a login: the value for client.Config.Credential
	User            *User  `json:"user,omitempty"`
	Audience        string `json:"audience,omitempty"` // for which the token was accepted
}

// AssumeRole issues a credential for S3 that stands for the caller's key, for up to 12 hours. Errors:
// client.ErrForbidden if the caller's own credential expires or has a session policy;
// client.ErrOverQuota when there are too many; client.ErrInvalid.
func (c *Client) AssumeRole(ctx context.Context, session Session) (issued Issued, err error) {
	err = c.call(ctx, protocol.AssumeRole, leader.Request{Body: session.request(), Out: &issued})
	return issued, err
}

// AssumeRoleWithToken issues a credential for S3 to the user of a JWT that an identity provider has
// signed. The client needs no key, but if it has one, that must be an admin's. Errors: client.ErrUnauthenticated
// for an invalid token, client.ErrTooLate for an expired one, client.ErrForbidden if no rule matches.
func (c *Client) AssumeRoleWithToken(ctx context.Context, jwt string, session Session) (issued Issued, err error) {
	err = c.call(ctx, protocol.LoginWithToken, leader.Request{Body: protocol.JWTRequest{Session: session.request(), Token: jwt}, Out: &issued})
	return issued, err
}

// LoginWithToken is AssumeRoleWithToken for a login, which all protocols accept. A ttl of 0 means 12
// hours, or the provider's MaxTTL if that is less.
func (c *Client) LoginWithToken(ctx context.Context, jwt string, ttl time.Duration) (issued Issued, err error) {
	request := protocol.JWTRequest{Session: Session{TTL: ttl}.request(), Token: jwt, Login: true}
	err = c.call(ctx, protocol.LoginWithToken, leader.Request{Body: request, Out: &issued})
	return issued, err
}

// TemporaryCredentials returns the unexpired temporary credentials of a key, sorted by ID. If key is "", it returns all
// that the caller may revoke: those of the caller's own key, and of the keys that the caller may change.
func (c *Client) TemporaryCredentials(ctx context.Context, key string) ([]TemporaryCredential, error) {
	var reply struct {
		Credentials []TemporaryCredential `json:"credentials"`
	}
	query := url.Values{}
	if key != "" {
		query.Set(protocol.QueryKey, key)
	}
	err := c.call(ctx, protocol.ListTemporary, leader.Request{Query: query, Out: &reply})
	return reply.Credentials, err
}

// EndTemporaryCredential revokes a temporary credential at once. Errors: client.ErrNotFound.
func (c *Client) EndTemporaryCredential(ctx context.Context, id string) (Change, error) {
	return c.change(ctx, protocol.EndTemporary, protocol.NameRequest{Name: id})
}
