package sts

import (
	"encoding/xml"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ContentType is the content type of all responses.
const ContentType = "text/xml"

func newDocument(root string) s3xml.Writer {
	return s3xml.Writer(xml.Header + "<" + root + ` xmlns="https://sts.amazonaws.com/doc/` + version + `/">`)
}

func response(action Action, requestID string, result func(*s3xml.Writer)) []byte {
	w := newDocument(string(action) + "Response")
	w.Begin(string(action) + "Result")
	result(&w)
	w.End(string(action) + "Result")
	w.Begin("ResponseMetadata")
	w.Text("RequestId", requestID)
	w.End("ResponseMetadata")
	w.End(string(action) + "Response")
	return w
}

// arnOf returns the ARN by which policies name a key. The key's temporary credentials have the same ARN.
func arnOf(key string) string { return "arn:aws:iam:::user/" + key }

func userID(key, session string) string {
	if session == "" {
		return key
	}
	return key + ":" + session
}

// Identity returns the response to GetCallerIdentity. A key is its own account, as it is the owner
// of its buckets.
func Identity(key, session, requestID string) []byte {
	return response(GetCallerIdentity, requestID, func(w *s3xml.Writer) {
		w.Text("Arn", arnOf(key))
		w.Text("UserId", userID(key, session))
		w.Text("Account", key)
	})
}

// Credentials returns the response to an action that has issued a credential.
func Credentials(action Action, issued admin.Issued, requestID string) []byte {
	return response(action, requestID, func(w *s3xml.Writer) {
		w.Begin("Credentials")
		w.Text("AccessKeyId", issued.ID)
		w.Text("SecretAccessKey", issued.SecretAccessKey)
		w.Text("SessionToken", issued.SessionToken)
		w.Text("Expiration", issued.Expires.UTC().Format(time.RFC3339))
		w.End("Credentials")
		w.Begin("AssumedRoleUser")
		w.Text("Arn", arnOf(issued.Key))
		w.Text("AssumedRoleId", userID(issued.Key, issued.SessionName))
		w.End("AssumedRoleUser")
		if issued.User != nil && action == AssumeRoleWithWebIdentity {
			w.Text("SubjectFromWebIdentityToken", issued.User.Subject)
			w.Text("Provider", issued.User.Issuer)
			w.Optional("Audience", issued.Audience)
		}
	})
}

// Document returns the response that tells of the error.
func (e *Error) Document(requestID string) []byte {
	fault := "Sender"
	if e.Status >= http.StatusInternalServerError {
		fault = "Receiver"
	}
	w := newDocument("ErrorResponse")
	w.Begin("Error")
	w.Text("Type", fault)
	w.Text("Code", e.Code)
	w.Text("Message", dfs.Printable(e.Message))
	w.End("Error")
	w.Text("RequestId", requestID)
	w.End("ErrorResponse")
	return w
}
