package scenario

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// People sign half of their S3 requests with a temporary credential. They keep it through all faults
// and procedures, but for the restore of a backup, which ends it.

// temporaryCredentials are responses to AssumeRole.
type temporaryCredentials struct {
	of       map[user]*gateways.Answer
	readOnly *gateways.Answer // of alice
	issued   time.Time
}

const (
	allowAll   = `{"Effect":"Allow","Action":"s3:*","Resource":"*"}`
	allowReads = `{"Effect":"Allow","Action":["s3:Get*","s3:List*"],"Resource":"*"}`
)

func (c *cluster) assumeRole(u user, parameters ...string) *gateways.Answer {
	var issued gateways.Answer
	c.insist("get a temporary credential for "+string(u), func() error {
		who := c.as(u)
		ctx, cancel := context.WithTimeout(context.Background(), who.limit)
		defer cancel()
		issued = who.signer().STS(ctx, "AssumeRole", append(parameters, "DurationSeconds", "43200")...)
		return cmp.Or(issued.Err, statusError(issued.Status, issued.Body))
	})
	return &issued
}

// renewTemporaryCredentials issues them if there are none, or if half of their time is over.
func renewTemporaryCredentials(r *run) {
	if time.Since(r.temporary.issued) < 6*time.Hour {
		return
	}
	fresh := temporaryCredentials{of: make(map[user]*gateways.Answer), issued: time.Now()}
	for _, u := range people {
		if u == bob || u == pat { // a session policy neither lifts a deny nor adds an allow
			fresh.of[u] = r.assumeRole(u, "Policy", policyOf(allowAll))
		} else {
			fresh.of[u] = r.assumeRole(u)
		}
	}
	fresh.readOnly = r.assumeRole(alice, "Policy", policyOf(allowReads))
	r.temporary = fresh
}

// endTemporaryCredentials notes that the cluster must refuse them from now on.
func (c *cluster) endTemporaryCredentials() {
	c.ended, c.temporary = c.temporary.of[alice], temporaryCredentials{}
}

func checkTemporaryCredentials(r *run) {
	renewTemporaryCredentials(r)
	mustBeRefused := func(what string, credential *gateways.Answer) {
		if credential == nil {
			return
		}
		var err error
		_ = eventually(r.Timeout/3, func() error { // err has the result
			c := r.as(alice)
			c.credential = credential
			_, err = c.s3(http.MethodPut, "/inbox/refused", "")
			if isRejection(err) {
				return nil
			}
			return err
		})
		if !errors.Is(err, fs.ErrPermission) {
			r.violate(access, "operator", "a temporary credential %s is not refused a write: %v", what, resultOf(err))
		}
	}
	mustBeRefused("that may only read", r.temporary.readOnly)
	mustBeRefused("from before a restore", r.ended)
}
