package credential

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The secrets of a temporary credential are derived from that of its key, and are stored nowhere.
// So they survive a rotation of the cluster's secret, and end with a renewal of the key.

const sessionPrefix = "dfs-session-1-"

const sessionProofLength = 16 // bytes

func (s KeySecret) derive(purpose string) KeySecret {
	mac := hmac.New(sha256.New, s[:])
	mac.Write([]byte("dfs-go " + purpose))
	return KeySecret(mac.Sum(nil))
}

// Temporary returns a temporary credential of the key, in the form of a key. Only the holder of a login
// is given this Key. Others get its S3Secret and SessionToken, from which the Key cannot be computed.
func (k Key) Temporary(id dfs.TemporaryID, generation uint64) Key {
	secret := k.Secret.derive("temporary " + id.String() + " " + strconv.FormatUint(generation, 10))
	return Key{ID: dfs.KeyID(id.String()), Secret: secret, CA: k.CA, Generation: generation}
}

// S3Secret returns a secret access key of 40 characters, as at AWS. A temporary credential signs S3 requests
// with it, and a permanent key may use it as a short form. The key cannot be computed from it.
func (k Key) S3Secret() string {
	secret := k.Secret.derive("s3 secret")
	return digits.EncodeToString(secret[:25])
}

// SessionToken returns the session token of a temporary credential.
func (k Key) SessionToken(expires time.Time) string {
	proof := k.Secret.derive("session token")
	expiry := binary.BigEndian.AppendUint64(nil, uint64(expires.UnixMilli()))
	return write(sessionPrefix, expiry, proof[:sessionProofLength])
}

// SessionExpiry returns the expiry that a session token states. That proves nothing: it lets a
// gateway name the cause when the cluster has forgotten the credential. Errors: dfs.Invalid.
func SessionExpiry(token string) (time.Time, error) {
	content, err := read(sessionPrefix, "a session token", token)
	if err != nil {
		return time.Time{}, err
	}
	if len(content) != 8+sessionProofLength {
		return time.Time{}, errLength
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(content))), nil
}
