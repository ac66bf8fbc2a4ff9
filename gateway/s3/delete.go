package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxDeletes = 1000 // of one request

// doomed is what DeleteObject, or an item of DeleteObjects, asks for.
type doomed struct {
	Key                          string
	VersionID                    string `xml:"VersionId"`
	ETag, LastModifiedTime, Size string
	Other                        unknown `xml:",any"` // a condition that is overlooked would delete too much
}

func (c *call) remove(o doomed) (out client.DeletedObject, _ error) {
	if err := cmp.Or(checkKeyText(o.Key), checkVersionID("versionId", o.VersionID)); err != nil {
		return out, err
	}
	match, err := c.parseDeleteConditions(o.Key, o.VersionID, o.ETag, o.LastModifiedTime, o.Size)
	if err != nil {
		return out, err
	}
	out, err = c.objects().Delete(c.Context, o.Key, client.DeleteObjectOptions{VersionID: o.VersionID, Match: match, BypassGovernance: c.bypassesGovernance()})
	switch {
	case errors.Is(err, client.ErrNoSuchKey): // S3 deletes with success what is not there, but this may only be hidden
		return out, c.demandWrite(c.pathOf(o.Key))
	case errors.Is(err, client.ErrConflict) && match != client.ObjectMatch{}:
		return out, c.failedCondition(o.Key, o.VersionID, match)
	case errors.Is(err, client.ErrIsSymlink):
		return out, errNoSuchBucket.with("BucketName", c.bucket)
	}
	return out, c.denied(err)
}

// pathOf returns the path by which grants cover a key.
func (c *call) pathOf(key string) string {
	dir, _ := dfs.ParsePath(c.dir) // of a root and a name that were checked
	return dfs.KeyPath(dir, key).String()
}

// demandWrite names the grant that is missing, where the NameNodes would only say that they find
// nothing. It protects nothing. From level 6 on they refuse by themselves, and not by grants alone.
func (c *call) demandWrite(name string) error {
	if reached, err := c.face.gate.OnBehalf(); reached || err != nil {
		return err
	}
	if _, err := c.statBucket(c.bucket); err != nil || c.face.gate.Keyless() {
		return err
	}
	who, err := admin.New(c.user.Client).Whoami(c.Context, admin.Current)
	if err != nil || who.Key == nil {
		return err
	}
	full, bad := dfs.ParsePath(path.Join(who.Key.Root, name))
	grants, err := dfs.ParseGrants(who.Key.Grants)
	if slices.ContainsFunc(grants, func(g dfs.Grant) bool { return g.Includes(dfs.Grant{Right: dfs.RightWrite, Path: full}) }) {
		return nil
	}
	return cmp.Or(bad, err, dfs.Errorf(dfs.Forbidden, "key %s may not do this; it needs the grant write:%s", who.Key.ID, full))
}

func (c *call) deleteObject() error {
	get := c.header.Get
	deleted, err := c.remove(doomed{
		Key: c.key, VersionID: c.query.Get("versionId"), ETag: get("If-Match"), LastModifiedTime: get("X-Amz-If-Match-Last-Modified-Time"), Size: get("X-Amz-If-Match-Size"),
	})
	if err != nil {
		return err
	}
	if c.set(versionHeader, deleted.VersionID); deleted.DeleteMarker {
		c.set(markerHeader, "true")
	}
	return c.noContent()
}

// deletion is the body of DeleteObjects.
type deletion struct {
	XMLName xml.Name `xml:"Delete"`
	Quiet   bool
	Objects []doomed `xml:"Object"`
}

func (c *call) deleteObjects() error {
	var list deletion
	if err := c.readXMLUpTo(maxListXML, &list); err != nil {
		return err
	}
	if len(list.Objects) > maxDeletes {
		return errMalformedXML.with("additionalMessage", "One request can delete 1000 objects.")
	}
	for _, o := range list.Objects {
		if o.Key == "" || len(o.Other) > 0 {
			return errMalformedXML
		}
	}
	if _, err := c.statBucket(c.bucket); err != nil {
		return err
	}
	deleted, failures := make([]client.DeletedObject, len(list.Objects)), make([]error, len(list.Objects))
	err := each(len(list.Objects), func(i int) error {
		var err error
		deleted[i], err = c.remove(list.Objects[i])
		if failures[i] = err; err != nil && gateway.Status(err) == http.StatusServiceUnavailable {
			return err // each of the others would wait as long
		}
		return nil
	})
	if err != nil {
		return err
	}
	w := newDocument("DeleteResult", 64*len(failures))
	for i, o := range list.Objects {
		element := "Error"
		if failures[i] == nil {
			if element = "Deleted"; list.Quiet {
				continue
			}
		}
		w.begin(element)
		w.text("Key", o.Key)
		w.optional("VersionId", o.VersionID)
		if failures[i] != nil {
			answer := refusal(failures[i])
			w.text("Code", answer.code)
			w.text("Message", answer.message)
		} else if deleted[i].DeleteMarker {
			w.flag("DeleteMarker", true)
			w.text("DeleteMarkerVersionId", deleted[i].VersionID)
		}
		w.end(element)
	}
	return c.reply(w, "DeleteResult")
}
