package signature

import (
	"cmp"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const tokenName = "X-Amz-Security-Token"

var (
	errInvalidToken = s3err.New(http.StatusBadRequest, "InvalidToken", "The provided token is malformed or otherwise invalid.")
	errMissingToken = s3err.New(http.StatusBadRequest, "InvalidToken", "This access key ID is that of a temporary credential, which needs its session token.")
	errExpiredToken = s3err.New(http.StatusBadRequest, "ExpiredToken", "The provided token has expired.")
	// errExpiredMidway has a status that clients retry, and they renew the credential to do so.
	errExpiredMidway = s3err.New(http.StatusServiceUnavailable, "ExpiredToken", "The provided token has expired during the request. Repeat it with a new one.")
)

// sessionToken returns the request's session token, or "", and sets r.expires. An expired token is refused without
// a lookup, because the NameNodes may have deleted its credential.
func (r *Request) sessionToken() (string, error) {
	token := cmp.Or(r.Header.Get(tokenName), r.Query.Get(tokenName))
	if token == "" {
		return "", nil
	}
	expires, err := credential.SessionExpiry(token)
	if err != nil {
		return "", errInvalidToken
	}
	if !time.Now().Before(expires) {
		return "", errExpiredToken
	}
	r.expires = expires
	return token, nil
}

// expirySkew is how far the clock of a NameNode may be ahead for its rejection to be recognized.
const expirySkew = 2 * time.Second

// ExplainRejection translates the NameNodes' rejection of the credential that has signed the request.
//
// A temporary credential may expire during a request. Amazon would finish that request, so clients use a credential
// up to its last second; they get an error that they retry. In any other case, the credential was removed or
// disabled after the gateway had cached it.
func (r *Request) ExplainRejection(err error) error {
	switch {
	case r.AccessKey == "" || dfs.CodeOf(err) != dfs.Unauthenticated:
		return err
	case !r.expires.IsZero() && time.Until(r.expires) < expirySkew:
		return errExpiredMidway
	}
	return s3err.InvalidAccessKey(r.AccessKey).With("additionalMessage", dfs.MessageOf(err))
}
