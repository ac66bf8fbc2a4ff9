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

// serveSTS fails with an *sts.Error.
func (c *request) serveSTS() error {
	body, err := io.ReadAll(c.Exchange) // which bounds what a stranger sends
	if err != nil {
		return c.refuseSTS("", err)
	}
	request, err := sts.Parse(c.query, string(body))
	if request.Action != "" {
		c.Operation = string(request.Action)
	}
	if err != nil {
		return c.refuseSTS(request.Action, err)
	}
	c.RoleARN = request.RoleARN
	document, err := c.respondSTS(request, body)
	if err != nil {
		return c.refuseSTS(request.Action, err)
	}
	c.out.set("X-Amzn-Requestid", c.ID)
	c.out.set("Cache-Control", "no-store")
	c.Reply(http.StatusOK, sts.ContentType, document)
	return nil
}

func (c *request) refuseSTS(action sts.Action, err error) error {
	rejection := sts.From(action, err)
	c.Reason = rejection.Error()
	return rejection
}

func (c *request) respondSTS(request sts.Request, body []byte) ([]byte, error) {
	if err := c.CheckQuorum(); err != nil {
		return nil, err
	}
	if request.Action != sts.AssumeRoleWithWebIdentity { // that one has a token in place of a signature
		if err := c.authenticateSTS(body); err != nil {
			return nil, err
		}
	}
	if request.Action == sts.GetCallerIdentity {
		// The signer may come from the cache: only the NameNodes know whether it still counts.
		_, err := admin.New(c.user.Client).Whoami(c.Context, admin.Current)
		return sts.Identity(nameOf(c.user), c.Person.SessionName, c.ID), err
	}
	issued, err := c.issue(request)
	if err != nil {
		return nil, err
	}
	c.Key, c.Person = issued.Key, gateway.PersonOf(issued.TemporaryCredential, issued.User)
	c.protocol.gateway.ExpectSigner(issued.ID)
	return sts.Credentials(request.Action, issued, c.ID), nil
}

// authenticateSTS has all calls with c.user and c.Context act for the signer.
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
	c.enter()
	c.Admit(c.user)
	return nil
}

func (c *request) issue(request sts.Request) (admin.Issued, error) {
	if !c.Private() {
		return admin.Issued{}, dfs.Errorf(dfs.Forbidden, "tokens and credentials must not travel without encryption: use https://, or give the gateway --insecure")
	}
	session := admin.Session{TTL: request.Duration, Policy: request.Policy, Buckets: c.protocol.root.String(), Name: request.SessionName}
	if request.Action == sts.AssumeRole {
		return admin.New(c.user.Client).AssumeRole(c.Context, session)
	}
	return admin.New(c.protocol.gateway.Own.Client).AssumeRoleWithToken(c.Context, request.Token, session)
}
