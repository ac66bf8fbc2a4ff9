package s3

import (
	"cmp"
	"context"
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

// deleteItem is an item of DeleteObjects.
type deleteItem struct {
	Key                          string
	VersionID                    string `xml:"VersionId"`
	ETag, LastModifiedTime, Size string
	Other                        s3xml.Unknown `xml:",any"` // refused, since it might be an unknown condition
}

// remove deletes one object or version, for DeleteObject and DeleteObjects. The version may be "" for the current
// one.
func (c *request) remove(ctx context.Context, key, version string, want conditions) (out client.DeletedObject, _ error) {
	key = c.protocol.objectKey(key)
	if err := cmp.Or(checkKeyText(key), checkVersionID("versionId", version)); err != nil {
		return out, err
	}
	expected, err := c.bucket.expect(key, version, want)
	if err != nil {
		return out, err
	}
	out, err = c.bucket.objects().Delete(ctx, key, client.DeleteObjectOptions{
		VersionID: version, Match: expected.forExisting(), BypassGovernance: bypassesGovernance(c.header),
	})
	switch {
	case errors.Is(err, client.ErrNoSuchKey), errors.Is(err, client.ErrNoSuchVersion):
		if want.match == "" { // without If-Match, deleting a missing object succeeds
			return out, nil
		}
	case errors.Is(err, client.ErrConflict) && expected != expectation{}: // a condition has failed
		return out, c.bucket.failedCondition(key, version, expected)
	case errors.Is(err, client.ErrIsSymlink):
		return out, s3err.ErrNoSuchBucket.With("BucketName", c.bucket.name)
	}
	return out, c.bucket.explainNotFound(err)
}

func (c *request) deleteObject() error {
	deleted, err := c.remove(c.Context, c.key, c.query.Get("versionId"), c.conditions())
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
	XMLName xml.Name      `xml:"Delete"`
	Quiet   bool          // the response lists only failures
	Objects []deleteItem  `xml:"Object"`
	Ignored s3xml.Unknown `xml:",any"`
}

var errNotTried = s3err.New(http.StatusServiceUnavailable, "NotTried", "The request failed before it came to this object.")

// removeItem deletes one item of DeleteObjects. Policies see the item's ETag as if it were an If-Match header.
func (c *request) removeItem(o deleteItem) (client.DeletedObject, error) {
	ctx := c.Context
	if o.ETag != "" {
		item := *c
		item.header = c.header.Clone()
		item.header.Set("If-Match", o.ETag)
		ctx, _ = c.protocol.gateway.ActFor(ctx, c.signed.Signer, string(item.facts()))
	}
	want := conditions{match: o.ETag, modified: o.LastModifiedTime, size: o.Size, unmodifiedSince: c.header.Get("If-Unmodified-Since")}
	return c.remove(ctx, o.Key, o.VersionID, want)
}

func (c *request) deleteObjects() error {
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
	deleted := make([]client.DeletedObject, len(list.Objects))
	failures := slices.Repeat([]error{errNotTried}, len(list.Objects))
	// The failure of an item is reported in the response. Only two kinds of failure end the whole request.
	err := each(len(list.Objects), func(i int) error {
		deleted[i], failures[i] = c.removeItem(list.Objects[i])
		switch err := failures[i]; {
		case err == nil:
		case gateway.Status(err) == http.StatusServiceUnavailable: // each other item would wait as long
			return err
		case dfs.CodeOf(err) == dfs.Unauthenticated: // the credential has ended, for the other items too
			return err
		}
		return nil
	})
	for i, o := range list.Objects {
		code := ""
		if failures[i] != nil {
			code = s3err.From(failures[i]).Code
		}
		c.RecordObject(c.bucket.dir, o.Key, cmp.Or(deleted[i].VersionID, o.VersionID), code)
	}
	if err != nil {
		return err
	}
	w := s3xml.NewDocument("DeleteResult", 64*len(failures))
	for i, o := range list.Objects {
		element := "Deleted"
		if failures[i] != nil {
			element = "Error"
		} else if list.Quiet {
			continue
		}
		w.Begin(element)
		w.Text("Key", o.Key)
		w.Optional("VersionId", o.VersionID)
		if failures[i] != nil {
			rejection := s3err.From(failures[i])
			w.Text("Code", rejection.Code)
			w.Text("Message", rejection.Message)
		} else if deleted[i].DeleteMarker {
			w.Flag("DeleteMarker", true)
			w.Text("DeleteMarkerVersionId", deleted[i].VersionID)
		}
		w.End(element)
	}
	return c.out.reply(w, "DeleteResult")
}
