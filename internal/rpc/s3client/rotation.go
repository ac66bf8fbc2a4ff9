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

// rotating is a credentials provider that picks up a rotated key; the SDK reads the AWS files only once. It rereads
// the files whenever its credentials have expired, and lets credentials from a file expire after rereadAfter. It
// needs no lock, because an aws.CredentialsCache calls it one call at a time.
type rotating struct {
	settings []func(*config.LoadOptions) error
	first    aws.CredentialsProvider // from the settings as New loaded them; used for the first read, then nil
	last     aws.Credentials         // the result of the last successful read
}

func fromFile(c aws.Credentials) bool { return strings.HasPrefix(c.Source, "SharedConfigCredentials") }

// Retrieve is aws.CredentialsProvider.
func (r *rotating) Retrieve(ctx context.Context) (aws.Credentials, error) {
	found, err := r.read(ctx)
	switch {
	case err == nil:
		r.last = found
	case fromFile(r.last): // the file may be half written, so its last key stays in use
	default:
		return aws.Credentials{}, err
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
