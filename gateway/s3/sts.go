package s3

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"strings"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/signature"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/sts"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// STS, Amazon's Security Token Service, issues temporary credentials. It shares the port of S3.
// The NameNodes verify tokens and issue credentials; this only translates.

// isSTS tells whether the request is in the query protocol of STS and IAM.
func (c *request) isSTS() bool {
	if c.resource() != onService {
		return false
	}
	switch c.Request.Method {
	case http.MethodGet:
		return c.query.Has("Action")
	case http.MethodPost:
		return c.query.Has("Action") || strings.HasPrefix(c.header.Get("Content-Type"), "application/x-www-form-urlencoded")
	}
	return false
}

// serveSTS serves a request to STS. Its error is always an *sts.Error.
func (c *request) serveSTS() error {
	body, err := io.ReadAll(c.Exchange) // the Exchange limits the size of an anonymous body
	if err != nil {
		return c.refuseSTS("", err)
	}
	params, err := sts.Parse(c.query, string(body))
	if params.Action != "" {
		c.Operation = string(params.Action)
	}
	if err != nil {
		return c.refuseSTS(params.Action, err)
	}
	c.RoleARN = params.RoleARN
	document, err := c.respondSTS(params, body)
	if err != nil {
		return c.refuseSTS(params.Action, err)
	}
	c.out.set("X-Amzn-Requestid", c.ID)
	c.out.set("Cache-Control", "no-store")
	c.Reply(http.StatusOK, sts.ContentType, document)
	return nil
}

// refuseSTS returns the STS error for err, and notes it for the audit log.
func (c *request) refuseSTS(action sts.Action, err error) error {
	rejection := sts.From(action, err)
	c.Reason = rejection.Error()
	return rejection
}

// respondSTS authenticates the caller, performs the action, and returns the XML of the response.
func (c *request) respondSTS(params sts.Request, body []byte) ([]byte, error) {
	if err := c.CheckQuorum(); err != nil {
		return nil, err
	}
	if params.Action != sts.AssumeRoleWithWebIdentity { // that one has a token in place of a signature
		if err := c.authenticateSTS(body); err != nil {
			return nil, err
		}
	}
	if params.Action == sts.GetCallerIdentity {
		// The signer may come from the cache: only the NameNodes know whether it still counts.
		_, err := admin.New(c.user.Client).Whoami(c.Context, admin.Current)
		return sts.Identity(nameOf(c.user), c.Person.SessionName, c.ID), err
	}
	issued, err := c.issue(params)
	if err != nil {
		return nil, err
	}
	c.Key, c.Person = issued.Key, gateway.PersonOf(issued.TemporaryCredential, issued.User)
	c.protocol.gateway.ExpectSigner(issued.ID)
	return sts.Credentials(params.Action, issued, c.ID), nil
}

// authenticateSTS verifies the signature. Afterwards, all calls with c.user and c.Context act for the signer.
func (c *request) authenticateSTS(body []byte) error {
	c.signed = signature.Request{Verifier: c.protocol.verifier, HTTP: c.Request, Query: c.query}
	hash := sha256.Sum256(body)
	if err := c.signed.VerifySTS(hex.EncodeToString(hash[:])); err != nil {
		return err
	}
	if c.anonymous() {
		return sts.ErrUnsigned
	}
	c.op = &operation{name: c.Operation, on: onService}
	c.actForSigner()
	c.Admit(c.user)
	return nil
}

// issue asks the NameNodes for a temporary credential.
func (c *request) issue(params sts.Request) (admin.Issued, error) {
	if !c.Private() {
		return admin.Issued{}, dfs.Errorf(dfs.Forbidden, "tokens and credentials must not travel without encryption: use https://, or give the gateway --insecure")
	}
	session := admin.Session{
		TTL: params.Duration, Policy: params.Policy, Buckets: c.protocol.root.String(), Name: params.SessionName,
	}
	if params.Action == sts.AssumeRole {
		return admin.New(c.user.Client).AssumeRole(c.Context, session)
	}
	return admin.New(c.protocol.gateway.Own.Client).AssumeRoleWithToken(c.Context, params.Token, session)
}
