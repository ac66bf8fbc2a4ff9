package dashboard

import (
	"cmp"
	"context"
	"crypto/rand"
	"path"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/client/s3bucket"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// s3Access is what a link or an application needs besides a signature.
type s3Access struct {
	Endpoint    string `json:"endpoint"` // "" if it is not known
	Region      string `json:"region"`
	SecondsLeft *int64 `json:"seconds_left,omitempty"` // of the viewer's sign-in, with which a link ends
}

// describeS3 finds the gateway as 'dfs bucket presign' does. A viewer who may not see the status gets
// the gateway of this server. A path, if there is one, is a bucket that the gateway has to serve.
func (d *Dashboard) describeS3(c *call) (any, error) {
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
	if host, ok := d.host.(interface{ S3Endpoint() string }); ok && endpoint == "" {
		endpoint = settings.Shared(host.S3Endpoint())
	}
	if c.path() != "" && path.Dir(path.Join("/", c.path())) != settings.Root() {
		endpoint = ""
	}
	access := s3Access{Endpoint: endpoint, Region: cmp.Or(region, "us-east-1")}
	if who.Temporary != nil {
		access.SecondsLeft = new(max(1, int64(time.Until(who.Temporary.Expires)/time.Second)))
	}
	return access, nil
}

// presign returns a link that downloads an object with the viewer's rights.
func presign(c *call) (any, error) {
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

// withS3Secret adds the short secret, as 'dfs admin key show --s3 --short' prints it.
func withS3Secret(change admin.Change) (s3Key, error) {
	key, err := credential.ParseKey(change.Key)
	if err != nil {
		return s3Key{}, err
	}
	return s3Key{Change: change, AccessKey: change.ID, Secret: key.S3Secret()}, nil
}

// addApplicationKey makes a key with one "right" on each "bucket". With "days", it returns an access
// key pair that expires in the place of the key's own secrets, because a key itself cannot expire.
func addApplicationKey(c *call) (any, error) {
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
	expires := time.Now().UTC().AddDate(0, 0, int(days)).Truncate(time.Second)
	pair := admin.SecretCredential{ID: key.ID + "-until-" + expires.Format("20060102"), Secret: (rand.Text() + rand.Text())[:40], Expires: expires}
	change, err = c.admin.ImportKey(c.ctx, admin.KeyImport{ID: key.ID, Credentials: []admin.SecretCredential{pair}})
	if err != nil {
		if _, stays := c.admin.RemoveKey(context.WithoutCancel(c.ctx), key.ID, false); stays != nil {
			return nil, dfs.Errorf(dfs.CodeOf(err), "the expiry cannot be set, and the key %s is left without one; remove it: %w", key.ID, err)
		}
		return nil, dfs.Errorf(dfs.CodeOf(err), "the expiry cannot be set, so no key is created: %w", err)
	}
	return s3Key{admin.Change{ID: key.ID, Unreached: change.Unreached}, pair.ID, pair.Secret, expires}, nil
}

// applicationKey returns the key that the query asks for. Its buckets must exist: the cluster would
// make a directory for each that does not.
func (c *call) applicationKey() (admin.Key, error) {
	key, right := admin.Key{ID: c.query.Get("id")}, c.query.Get("right")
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
