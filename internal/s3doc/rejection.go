package s3doc

import "github.com/dfs-go/dfs-go/internal/dfs"

// Rejection says why a document is not accepted. Its dfs.Code is dfs.Invalid.
type Rejection struct {
	Code    string // S3's error code
	Message string
	Details [][2]string // further elements of S3's error document: name and value
}

// The codes that the gateway turns into errors with its own wording.
const (
	Malformed      = "MalformedXML"
	NotImplemented = "NotImplemented"
	NoTransitions  = "InvalidStorageClass"
)

func (r *Rejection) Error() string { return r.Message }

func (r *Rejection) Unwrap() error { return dfs.Errorf(dfs.Invalid, "%s", r.Message) }

func malformed(message string) error { return &Rejection{Code: Malformed, Message: message} }

func invalidRequest(message string) error {
	return &Rejection{Code: "InvalidRequest", Message: message}
}

func invalidArgument(message, name, value string) error {
	return &Rejection{"InvalidArgument", message, [][2]string{{"ArgumentName", name}, {"ArgumentValue", value}}}
}
