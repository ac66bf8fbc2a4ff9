package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const maxDeletes = 1000 // of one request

// doomed is what DeleteObject, or an item of DeleteObjects, asks for.
type doomed struct {
	Key                          string
	VersionID                    string `xml:"VersionId"`
	ETag, LastModifiedTime, Size string
	Other                        s3xml.Unknown `xml:",any"` // a condition that is overlooked would delete too much
}

func (c *call) remove(o doomed) (out client.DeletedObject, _ error) {
	o.Key = c.face.objectKey(o.Key)
	if err := cmp.Or(checkKeyText(o.Key), checkVersionID("versionId", o.VersionID)); err != nil {
		return out, err
	}
	match, err := c.bucket.parseDeleteConditions(o.Key, o.VersionID, o.ETag, o.LastModifiedTime, o.Size)
	if err != nil {
		return out, err
	}
	out, err = c.bucket.objects().Delete(c.Context, o.Key, client.DeleteObjectOptions{VersionID: o.VersionID, Match: match, BypassGovernance: bypassesGovernance(c.header)})
	switch {
	case errors.Is(err, client.ErrNoSuchKey): // S3 deletes with success what is not there, but this may only be hidden
		return out, c.bucket.demandWrite(c.bucket.pathOf(o.Key))
	case errors.Is(err, client.ErrConflict) && match != client.ObjectMatch{}:
		return out, c.bucket.failedCondition(o.Key, o.VersionID, match)
	case errors.Is(err, client.ErrIsSymlink):
		return out, s3err.ErrNoSuchBucket.With("BucketName", c.bucket.name)
	}
	return out, c.bucket.denied(err)
}

// pathOf returns the path by which grants cover a key.
func (b bucket) pathOf(key string) string {
	dir, _ := dfs.ParsePath(b.dir) // of a root and a name that were checked
	return dfs.KeyPath(dir, key).String()
}

// demandWrite refuses a caller for whom a path is hidden, and not missing.
func (b bucket) demandWrite(path string) error {
	control, err := b.accessControl()
	if err != nil {
		return err
	}
	return control.explainMissing(b, path)
}

// explainMissing has nothing to add, since the NameNodes refuse by themselves.
func (clusterAccess) explainMissing(bucket, string) error { return nil }

func (c *call) deleteObject() error {
	get := c.header.Get
	deleted, err := c.remove(doomed{
		Key: c.key, VersionID: c.query.Get("versionId"), ETag: get("If-Match"), LastModifiedTime: get("X-Amz-If-Match-Last-Modified-Time"), Size: get("X-Amz-If-Match-Size"),
	})
	if err != nil {
		return err
	}
	c.out.tellVersion(deleted.VersionID)
	if deleted.DeleteMarker {
		c.out.set(markerHeader, "true")
	}
	return nil
}

// deletion is the body of DeleteObjects.
type deletion struct {
	XMLName xml.Name `xml:"Delete"`
	Quiet   bool
	Objects []doomed      `xml:"Object"`
	Ignored s3xml.Unknown `xml:",any"`
}

var errNotTried = s3err.New(http.StatusServiceUnavailable, "NotTried", "The request failed before it came to this object.")

func (c *call) deleteObjects() error {
	var list deletion
	if err := c.readXML(maxListXML, &list); err != nil {
		return err
	}
	if len(list.Objects) > maxDeletes {
		return s3err.ErrMalformedXML.With("additionalMessage", "One request can delete 1000 objects.")
	}
	for _, o := range list.Objects {
		if o.Key == "" || len(o.Other) > 0 {
			return s3err.ErrMalformedXML
		}
	}
	if _, err := c.bucket.entry(); err != nil {
		return err
	}
	deleted, failures := make([]client.DeletedObject, len(list.Objects)), slices.Repeat([]error{errNotTried}, len(list.Objects))
	err := each(len(list.Objects), func(i int) error {
		var err error
		deleted[i], err = c.remove(list.Objects[i])
		if failures[i] = err; err != nil && gateway.Status(err) == http.StatusServiceUnavailable {
			return err // each of the others would wait as long
		}
		if dfs.CodeOf(err) == dfs.Unauthenticated {
			return err // the credential has ended, for the others too
		}
		return nil
	})
	for i, o := range list.Objects {
		code := ""
		if failures[i] != nil {
			code = s3err.From(failures[i]).Code
		}
		c.NoteObject(c.bucket.dir, o.Key, cmp.Or(deleted[i].VersionID, o.VersionID), code)
	}
	if err != nil {
		return err
	}
	w := s3xml.NewDocument("DeleteResult", 64*len(failures))
	for i, o := range list.Objects {
		element := "Error"
		if failures[i] == nil {
			if element = "Deleted"; list.Quiet {
				continue
			}
		}
		w.Begin(element)
		w.Text("Key", o.Key)
		w.Optional("VersionId", o.VersionID)
		if failures[i] != nil {
			answer := s3err.From(failures[i])
			w.Text("Code", answer.Code)
			w.Text("Message", answer.Message)
		} else if deleted[i].DeleteMarker {
			w.Flag("DeleteMarker", true)
			w.Text("DeleteMarkerVersionId", deleted[i].VersionID)
		}
		w.End(element)
	}
	return c.out.reply(w, "DeleteResult")
}
