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

// remove deletes an object for good, with the directories that were there only for it.
func (c *call) remove(key, version string, conditions deleteConditions) error {
	name, err := c.pathOf(key, version)
	if err != nil {
		return err
	}
	return retry(func() error {
		e, err := c.user.Lstat(c.Context, name)
		switch {
		case missing(err):
			return c.demandWrite(name) // S3 deletes with success what is not there, but this may only be hidden
		case err != nil || e.IsDir() != isMarker(key):
			return err
		}
		if err := conditions.check(e); err != nil {
			return err
		}
		// A directory of another face goes only when it is empty.
		err = c.user.Delete(c.Context, name, client.DeleteOptions{Permanent: true, Prune: isObject(e), If: client.Condition{Version: e.Version}})
		if e.IsDir() && errors.Is(err, client.ErrNotEmpty) || missing(err) {
			return nil
		}
		return err
	})
}

// demandWrite names the grant that is missing, where the NameNodes would only say that they find
// nothing. It protects nothing.
func (c *call) demandWrite(name string) error {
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
	conditions, err := parseDeleteConditions(get("If-Match"), get("X-Amz-If-Match-Last-Modified-Time"), get("X-Amz-If-Match-Size"))
	if err == nil {
		err = c.remove(c.key, c.query.Get("versionId"), conditions)
	}
	if err != nil {
		return err
	}
	return c.noContent()
}

// deletion is the body of DeleteObjects.
type deletion struct {
	XMLName xml.Name `xml:"Delete"`
	Quiet   bool
	Objects []struct {
		Key                          string
		VersionID                    string `xml:"VersionId"`
		ETag, LastModifiedTime, Size string
		Other                        unknown `xml:",any"` // a condition that is overlooked would delete too much
	} `xml:"Object"`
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
	failures := make([]error, len(list.Objects))
	err := each(len(list.Objects), func(i int) error {
		o := list.Objects[i]
		conditions, err := parseDeleteConditions(o.ETag, o.LastModifiedTime, o.Size)
		if err == nil {
			err = c.remove(o.Key, o.VersionID, conditions)
		}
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
		}
		w.end(element)
	}
	return c.reply(w, "DeleteResult")
}
