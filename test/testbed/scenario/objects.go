package scenario

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/dfs-go/dfs-go/test/testbed/gateways"
)

// The operations and checks in this file exist only in S3.

func (r *run) someBucketArea() area {
	return pick(r.random, filter(r.areas, func(dir area) bool { return bucketOf(dir) != "" }))
}

func putOddKey(r *run) {
	base := r.newName(path.Dir(r.someBucketArea()) + "/odd")
	for _, suffix := range sample(r.random, []string{"", "/below", "//twice", "/../up", "/./here", strings.Repeat("x", 260)}, 2) {
		r.apply(route{s3Protocol, alice}, putting(base+suffix, r.newContent()))
	}
}

// putFolder does what the "new folder" button of an S3 browser does. No listing may change.
func putFolder(r *run) {
	dir := r.someBucketArea()
	_, err := r.as(alice).s3(http.MethodPut, objectURL(dir+"/"), "")
	r.record("alice by S3: put the folder %s/: %v", dir, resultOf(err))
	if err != nil {
		r.evaluateError(route{s3Protocol, alice}, dir, "put the folder "+dir, err)
	}
}

func multipart(r *run) {
	if len(r.uploads) <= r.random.IntN(5) {
		name := r.newName(r.someBucketArea())
		err := beginUpload(r, name)
		r.record("alice by S3: upload the parts of %s: %v", name, resultOf(err))
		if err != nil {
			r.evaluateError(route{s3Protocol, alice}, name, "upload parts of "+name, err)
		}
		return
	}
	upload := r.uploads[0]
	r.uploads = r.uploads[1:]
	ch := putting(upload.path, upload.content)
	ch.what += ", by completing its upload"
	ch.do = func(_ protocol, c caller) error {
		return errorOf(c.s3(http.MethodPost, objectURL(upload.path)+"?uploadId="+upload.id, string(gateways.Completion(upload.etags...))))
	}
	r.apply(route{s3Protocol, alice}, ch)
}

func beginUpload(r *run, name string) error {
	const smallestPart = 5 << 20 // but for the last
	parts := []string{r.randomBytes(100 + r.random.IntN(200_000))}
	if !r.hadLargeFile && r.random.IntN(8) == 0 {
		r.hadLargeFile = true
		parts = []string{r.randomBytes(smallestPart), parts[0]}
	}
	response, err := r.as(alice).s3(http.MethodPost, objectURL(name)+"?uploads", "")
	if err != nil {
		return err
	}
	upload := object{path: name, id: response.Field("UploadId"), content: strings.Join(parts, "")}
	for i, part := range parts {
		resp, err := r.as(alice).s3(http.MethodPut, fmt.Sprintf("%s?partNumber=%d&uploadId=%s", objectURL(name), i+1, upload.id), part)
		if err != nil {
			return err
		}
		upload.etags = append(upload.etags, resp.Header.Get("ETag"))
	}
	r.uploads = append(r.uploads, upload)
	return nil
}

const (
	versionedArea = "/s3/" + versionedBucket + "/d"
	maxHeld       = 4
)

func putHeldVersion(r *run) {
	if len(r.held) >= maxHeld {
		return
	}
	version := object{path: r.newName(versionedArea), content: r.newContent()}
	ch := putting(version.path, version.content)
	ch.what += ", under legal hold"
	ch.do = func(_ protocol, c caller) error {
		response, err := c.s3(http.MethodPut, objectURL(version.path), version.content, "X-Amz-Object-Lock-Legal-Hold", "ON")
		version.id = response.Header.Get("X-Amz-Version-Id")
		return err
	}
	if r.apply(route{s3Protocol, root}, ch) {
		r.held = append(r.held, version)
		r.focus = version.path
	}
}

func (o object) versionURL() string { return objectURL(o.path) + "?versionId=" + url.QueryEscape(o.id) }

// fetch gets an S3 resource as root. It repeats all but a rejection.
func (c *cluster) fetch(target string) (response gateways.Answer, err error) {
	_ = eventually(c.Timeout/3, func() error { // err has the result
		response, err = c.as(root).s3(http.MethodGet, target, "")
		if isRejection(err) {
			return nil
		}
		return err
	})
	return response, err
}

// versions returns those of the versioned bucket without their content: of one file, or with "" of all.
func (c *cluster) versions(name string) (found []object, _ error) {
	const top = "/s3/" + versionedBucket + "/"
	response, err := c.fetch("/" + versionedBucket + "?versions&prefix=" + url.QueryEscape(strings.TrimPrefix(name, top)))
	if err != nil {
		return nil, err
	}
	var listing struct {
		Version []struct {
			Key string
			ID  string `xml:"VersionId"`
		}
	}
	err = xml.Unmarshal(response.Body, &listing)
	for _, v := range listing.Version {
		if name == "" || name == top+v.Key {
			found = append(found, object{path: top + v.Key, id: v.ID})
		}
	}
	return found, err
}

// verifyVersions checks that each save of some files is a version, and that nobody can delete a
// version under legal hold.
func (r *run) verifyVersions(c *cluster, invariant string) {
	for _, name := range sample(r.random, r.paths(func(_ string, f file) bool { return len(f.saves) > 0 }), 5) {
		f := r.at(name)
		missing := f.saves
		versions, err := c.versions(name)
		for _, version := range versions {
			response, failed := c.fetch(version.versionURL())
			err = cmp.Or(err, failed)
			missing = filter(missing, func(save string) bool { return save != string(response.Body) })
		}
		if len(missing) > 0 {
			r.violate(invariant, name, "none of the %d versions of %s has the save of %s (reading them: %v)", len(versions), name, describe(missing[0]), resultOf(err))
			f.saves = nil
			r.files[name] = f
		}
	}
	for _, version := range r.held {
		_, rejection := c.as(root).s3(http.MethodDelete, version.versionURL(), "")
		response, err := c.fetch(version.versionURL())
		if rejection == nil || string(response.Body) != version.content {
			r.violate(invariant, version.path, "a version of %s is under legal hold; deleting it: %v; reading it: %v", version.path, resultOf(rejection), resultOf(err))
			return
		}
	}
}

// deleteVersions lifts the holds of the versions of a file, or with "" of all files, and deletes them.
func (r *run) deleteVersions(name string) {
	r.held = filter(r.held, func(o object) bool { return name != "" && o.path != name })
	r.insist("delete the versions of "+name, func() error {
		versions, err := r.versions(name)
		for _, version := range versions {
			_, failed := r.as(root).s3(http.MethodDelete, version.versionURL(), "")
			if errors.Is(failed, fs.ErrPermission) { // the next attempt deletes it
				r.configure(version.versionURL()+"&legal-hold", "<LegalHold><Status>OFF</Status></LegalHold>")
			}
			err = cmp.Or(err, failed)
		}
		return err
	})
}

// abortUploads aborts the multipart uploads of the versioned bucket.
func (c *cluster) abortUploads() error {
	response, err := c.fetch("/" + versionedBucket + "?uploads")
	if err != nil {
		return err
	}
	var listing struct {
		Upload []struct {
			Key string
			ID  string `xml:"UploadId"`
		}
	}
	err = xml.Unmarshal(response.Body, &listing)
	for _, upload := range listing.Upload {
		_, failed := c.as(root).s3(http.MethodDelete, objectURL("/"+versionedBucket+"/"+upload.Key)+"?uploadId="+upload.ID, "")
		err = cmp.Or(err, failed)
	}
	return err
}
