package s3client

import (
	"context"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
)

// rereadAfter is for how long a key from a file is used.
const rereadAfter = time.Second

// rotating reads the files of AWS again whenever its credentials have expired, and lets those from such
// a file expire. The SDK reads them once. An aws.CredentialsCache makes its calls, one at a time.
type rotating struct {
	settings []func(*config.LoadOptions) error
	first    aws.CredentialsProvider // nil once it has been asked
	last     aws.Credentials
}

func fromFile(c aws.Credentials) bool { return strings.HasPrefix(c.Source, "SharedConfigCredentials") }

// Retrieve is aws.CredentialsProvider.
func (r *rotating) Retrieve(ctx context.Context) (aws.Credentials, error) {
	found, err := r.read(ctx)
	if err != nil && !fromFile(r.last) { // else the file may be half written
		return aws.Credentials{}, err
	}
	if err == nil {
		r.last = found
	}
	if fromFile(r.last) {
		r.last.CanExpire, r.last.Expires = true, time.Now().Add(rereadAfter)
	}
	return r.last, nil
}

func (r *rotating) read(ctx context.Context) (aws.Credentials, error) {
	if first := r.first; first != nil {
		r.first = nil
		return first.Retrieve(ctx)
	}
	found, err := config.LoadDefaultConfig(ctx, r.settings...)
	if err != nil {
		return aws.Credentials{}, err
	}
	return found.Credentials.Retrieve(ctx)
}
