package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// s3Access is what a link or an application needs besides a signature.
type s3Access struct {
	Endpoint    string `json:"endpoint"` // "" if it is not known
	Region      string `json:"region"`
	CA          string `json:"ca,omitempty"`           // in PEM, unless the gateway is known to have the operator's certificate
	SecondsLeft *int64 `json:"seconds_left,omitempty"` // until the viewer's sign-in, and so any presigned link, expires
}

// describeS3 returns an s3Access. It finds the gateway in the status, as 'dfs bucket presign' does, and falls back
// to the gateway of this server, for example if the viewer may not see the status. If "path" names a bucket that no
// gateway serves, the endpoint is "".
func (d *Dashboard) describeS3(c *request) (any, error) {
	settings, err := s3bucket.ReadSettings(c.ctx, c.admin)
	if err != nil {
		return nil, err
	}
	who, err := c.admin.Whoami(c.ctx, admin.Current)
	if err != nil {
		return nil, err
	}
	status, err := c.admin.Status(c.ctx)
	if err != nil && !dfs.Hidden(err) {
		return nil, err
	}
	endpoint, region := settings.Endpoint(&status)
	var ownCertificate bool // the gateway has the operator's certificate, so no CA is needed
	if host, ok := d.host.(interface{ S3Gateway() (string, bool) }); ok {
		var hostGateway string
		hostGateway, ownCertificate = host.S3Gateway()
		endpoint = cmp.Or(endpoint, settings.Shared(hostGateway))
	}
	// The gateway serves only buckets in s3-root.
	if c.path() != "" && path.Dir(path.Join("/", c.path())) != settings.Root() {
		endpoint = ""
	}
	access := s3Access{Endpoint: endpoint, Region: cmp.Or(region, "us-east-1")}
	if who.Temporary != nil {
		seconds := int64(time.Until(who.Temporary.Expires) / time.Second)
		access.SecondsLeft = new(max(1, seconds))
	}
	if !ownCertificate {
		access.CA, err = d.host.CA()
	}
	return access, err
}

// findBucket returns the bucket that contains the path, and the key that the path has in that bucket. For a path
// outside all buckets it returns an empty object.
func findBucket(c *request) (any, error) {
	settings, err := s3bucket.ReadSettings(c.ctx, c.admin)
	if err != nil {
		return nil, err
	}
	rootPrefix := strings.TrimSuffix(settings.Root(), "/") + "/"
	rest, below := strings.CutPrefix(path.Join("/", c.path()), rootPrefix)
	name, key, _ := strings.Cut(rest, "/")
	if !below || !s3meta.IsBucketName(name) {
		return map[string]string{}, nil
	}
	return map[string]string{"bucket": path.Join(settings.Root(), name), "key": key}, nil
}

// presign returns a link that downloads an object with the viewer's rights.
func presign(c *request) (any, error) {
	seconds, err := c.number("seconds")
	if err != nil {
		return nil, err
	}
	signed, err := s3bucket.Presign(c.ctx, c.client, s3bucket.Link{
		Dir: c.path(), Key: c.query.Get("key"), Version: c.query.Get("version"),
		Endpoint: c.query.Get("endpoint"), Region: c.query.Get("region"), Seconds: seconds, Signer: c.key,
	})
	return map[string]string{"url": signed}, err
}

// s3Key is a key with an access key pair for S3.
type s3Key struct {
	admin.Change
	AccessKey string    `json:"access_key"`
	Secret    string    `json:"secret"`
	Expires   time.Time `json:"expires,omitzero"`
}

// withS3Secret returns a key together with its S3 secret, in the short form of 'dfs admin key show --s3 --short'.
func withS3Secret(change admin.Change) (s3Key, error) {
	key, err := credential.ParseKey(change.Key)
	if err != nil {
		return s3Key{}, err
	}
	return s3Key{Change: change, AccessKey: change.ID, Secret: key.S3Secret()}, nil
}

// addApplicationKey makes a key with one "right" on each "bucket". A key itself cannot expire. So with "days", the
// key's own secrets are withheld, and the viewer gets an expiring pair: an S3 credential of the key with an
// expiry.
func addApplicationKey(c *request) (any, error) {
	days, err := c.days("days")
	if err != nil {
		return nil, err
	}
	key, err := c.applicationKey()
	if err != nil {
		return nil, err
	}
	change, err := c.admin.AddKey(c.ctx, key) // unlike ImportKey, it refuses a name that is taken
	if err != nil {
		return nil, err
	}
	if days == 0 {
		return withS3Secret(change)
	}
	pair, err := c.addExpiringPair(key.ID, daysFromNow(days))
	if err != nil {
		if _, removeErr := c.admin.RemoveKey(context.WithoutCancel(c.ctx), key.ID, noWait); removeErr != nil {
			return nil, dfs.Errorf(dfs.CodeOf(err), "the expiry cannot be set, and the key %s is left without one; remove it: %w", key.ID, err)
		}
		return nil, dfs.Errorf(dfs.CodeOf(err), "the expiry cannot be set, so no key is created: %w", err)
	}
	return pair, nil
}

func daysFromNow(days uint16) time.Time {
	return time.Now().UTC().AddDate(0, 0, int(days)).Truncate(time.Second)
}

// expiringID is the access key ID of the pair that stands in for the secrets of a key.
func expiringID(key string, expires time.Time) string {
	return key + "-until-" + expires.UTC().Format("20060102")
}

func isExpiringPair(pair admin.Credential) bool { return pair.ID == expiringID(pair.Key, pair.Expires) }

// addExpiringPair gives an existing key an S3 credential that expires, and returns it without the key's own secret.
func (c *request) addExpiringPair(key string, expires time.Time) (s3Key, error) {
	secret := (rand.Text() + rand.Text())[:40] // as long as an AWS secret
	pair := admin.SecretCredential{ID: expiringID(key, expires), Secret: secret, Expires: expires}
	change, err := c.admin.ImportKey(c.ctx, admin.KeyImport{ID: key, Credentials: []admin.SecretCredential{pair}})
	return s3Key{admin.Change{ID: key, Unreached: change.Unreached}, pair.ID, pair.Secret, expires}, err
}

// expiringPairs returns the credentials that addExpiringPair has made, by the name of their key. Only admins
// manage such keys; other viewers get nil.
func (c *request) expiringPairs() (map[string]admin.Credential, error) {
	all, err := c.admin.Credentials(c.ctx)
	if refused(err) {
		return nil, nil
	}
	pairs := make(map[string]admin.Credential)
	for _, pair := range all {
		if isExpiringPair(pair) {
			pairs[pair.Key] = pair
		}
	}
	return pairs, err
}

// applicationKey returns the key that the query asks for. Its buckets must exist: the cluster would
// make a directory for each that does not.
func (c *request) applicationKey() (admin.Key, error) {
	key := admin.Key{ID: c.query.Get("id")}
	right := c.query.Get("right")
	if !slices.Contains([]string{"read", "add", "write"}, right) {
		return key, dfs.Errorf(dfs.Invalid, "the right must be read, add or write, not %.40q", right)
	}
	if len(c.query["bucket"]) == 0 {
		return key, dfs.Errorf(dfs.Invalid, "pick at least one bucket")
	}
	who, err := c.admin.Whoami(c.ctx, admin.Current)
	if err != nil {
		return key, err
	}
	if who.Key != nil {
		key.Root = who.Key.Root // so that it finds the buckets where the viewer does
	}
	for _, dir := range c.query["bucket"] {
		if _, err := s3bucket.Stat(c.ctx, c.client, dir); err != nil {
			return key, err
		}
		key.Grants = append(key.Grants, right+":"+path.Join("/", key.Root, dir))
	}
	return key, nil
}
