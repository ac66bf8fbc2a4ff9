package dfs

import (
	"context"
	"strings"
)

// MaxAccessKeyID bounds the ID of an S3 credential, in bytes.
const MaxAccessKeyID = 128

// CheckAccessKeyID accepts what every form of S3's signatures can carry.
func CheckAccessKeyID(id string) error {
	forbidden := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(",/:=", r) }
	if id == "" || len(id) > MaxAccessKeyID || strings.ContainsFunc(id, forbidden) {
		// The message does not quote the ID: if the user has swapped the columns, it is the secret.
		return Errorf(Invalid, "an access key ID is 1 to %d characters of ASCII, without spaces and without , / : =", MaxAccessKeyID)
	}
	return nil
}

type behalfKey struct{}

// OnBehalf returns a context whose requests to NameNodes are authorized as those of somebody else. The
// text is that of a protocol.Behalf.
func OnBehalf(ctx context.Context, text string) context.Context {
	return context.WithValue(ctx, behalfKey{}, text)
}

// BehalfIn returns what OnBehalf was given, or "".
func BehalfIn(ctx context.Context) string {
	text, _ := ctx.Value(behalfKey{}).(string)
	return text
}

// CheckSecretAccessKey accepts the secret of an S3 credential. MinIO's shortest has 8 bytes.
func CheckSecretAccessKey(secret string) error {
	if len(secret) < 8 || !isPlainText(secret, 256) {
		return Errorf(Invalid, "a secret access key is 8 to 256 bytes of UTF-8 without control characters")
	}
	return nil
}
