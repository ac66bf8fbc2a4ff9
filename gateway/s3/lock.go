package s3

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file serves S3's object lock, which protects a version from deletion: by a retention (a mode and a date), or
// by a legal hold, which lasts until it is removed. The NameNodes enforce both.

const (
	modeHeader  = "x-amz-object-lock-mode"
	untilHeader = "x-amz-object-lock-retain-until-date"
	holdHeader  = "x-amz-object-lock-legal-hold"
)

var errNoLock = s3err.New(http.StatusNotFound, "NoSuchObjectLockConfiguration", "The specified object does not have a ObjectLock configuration.")

// parseLock returns the lock that the three headers above describe. The function get looks a header up: in a
// request, or in the attributes in which a multipart upload has kept it.
func parseLock(get func(name string) string) (lock client.ObjectLock, err error) {
	mode, until, hold := get(modeHeader), get(untilHeader), get(holdHeader)
	const both = untilHeader + " and " + modeHeader + " must both be supplied."
	lock.Mode = s3xml.LockModes[mode] // "" for an unknown mode
	lock.Hold = hold == "ON"
	switch {
	case mode == "" && until != "":
		return lock, s3err.InvalidArgument(both, modeHeader, "")
	case mode != "" && until == "":
		return lock, s3err.InvalidArgument(both, untilHeader, "")
	case mode != "" && lock.Mode == "":
		return lock, s3err.InvalidArgument("Unknown wormMode directive.", modeHeader, mode)
	case hold != "" && hold != "ON" && hold != "OFF":
		return lock, s3err.InvalidArgument("Legal Hold must be either of 'ON' or 'OFF'", holdHeader, hold)
	case until != "":
		if lock.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
			return lock, s3err.InvalidArgument("The retain until date must be provided in ISO 8601 format", untilHeader, until)
		}
	}
	return lock, nil
}

func checkFuture(until time.Time, name string) error {
	if !until.After(time.Now()) {
		return s3err.InvalidArgument("The retain until date must be in the future!", name, until.Format(time.RFC3339))
	}
	return nil
}

// newLock returns the lock that the request gives to an object.
func newLock(h http.Header) (client.ObjectLock, error) {
	lock, err := parseLock(h.Get)
	if err == nil && lock.Mode != "" {
		err = checkFuture(lock.Until, untilHeader)
	}
	return lock, err
}

// requireObjectLock refuses a bucket that has no object lock.
func (c *request) requireObjectLock() error {
	config, err := c.bucket.config()
	switch {
	case err != nil:
		return err
	case config.ObjectLock:
		return nil
	case c.op.sub == "retention" || c.op.sub == "legal-hold":
		return s3err.InvalidRequest("Bucket is missing Object Lock Configuration")
	}
	return s3err.InvalidRequest("Bucket is missing ObjectLockConfiguration") // Amazon has both spellings
}

// explainLock replaces the NameNodes' rejection of a lock with Amazon's error, if the bucket has no object lock.
// Checking only after a rejection saves successful requests that call.
func (c *request) explainLock(err error) error {
	if errors.Is(err, client.ErrInvalid) {
		return cmp.Or(c.requireObjectLock(), err)
	}
	return err
}

// tellLock gives the response the headers of a lock.
func (out *response) tellLock(lock client.ObjectLock) {
	if lock.Mode != "" {
		out.set(modeHeader, strings.ToUpper(lock.Mode))
		out.set(untilHeader, lock.Until.UTC().Format(s3xml.TimeLayout))
	}
	if lock.Hold {
		out.set(holdHeader, "ON")
	}
}

func bypassesGovernance(h http.Header) bool {
	return strings.EqualFold(h.Get("X-Amz-Bypass-Governance-Retention"), "true")
}

// lockNewBucket enables object lock on the bucket that CreateBucket has just made, if the request asks for it. If
// that fails, it removes the bucket again.
func (c *request) lockNewBucket() error {
	if !c.asksForBucketLock() {
		return nil
	}
	err := c.bucket.objects().SetVersioning(c.Context, true)
	if err == nil {
		err = c.bucket.objects().SetObjectLock(c.Context, client.DefaultRetention{})
	}
	if err == nil {
		return nil
	}
	if removeErr := c.user.Remove(c.Context, c.bucket.dir); removeErr != nil {
		return dfs.Errorf(dfs.CodeOf(err), "the bucket was made, and may have no object lock: %w", err)
	}
	return c.bucket.explainState(err)
}

func (c *request) asksForBucketLock() bool {
	return strings.EqualFold(c.header.Get("X-Amz-Bucket-Object-Lock-Enabled"), "true")
}

func (c *request) getObjectLockConfiguration() error {
	config, err := c.bucket.config()
	if err != nil {
		return err
	}
	if !config.ObjectLock {
		return s3err.New(http.StatusNotFound, "ObjectLockConfigurationNotFoundError", "Object Lock configuration does not exist for this bucket.").With("BucketName", c.bucket.name)
	}
	document := s3xml.LockConfiguration{ObjectLockEnabled: "Enabled"}
	if stored := config.DefaultRetention; stored.Mode != "" {
		document.Rule = new(s3xml.LockRule)
		shown := &document.Rule.DefaultRetention
		shown.Mode, shown.Days, shown.Years = strings.ToUpper(stored.Mode), s3xml.Some(stored.Days), s3xml.Some(stored.Years)
	}
	return c.out.replyXML(document)
}

func (c *request) putObjectLockConfiguration(document s3xml.LockConfiguration) error {
	if document.ObjectLockEnabled != "Enabled" || len(document.Other) > 0 {
		return s3err.ErrMalformedXML
	}
	retention, err := document.Rule.Parse()
	if err != nil {
		return err
	}
	return c.bucket.explainState(c.bucket.objects().SetObjectLock(c.Context, retention))
}

// lockOfVersion returns the lock of the version that the URL names. It fails in a bucket without object lock.
func (c *request) lockOfVersion() (client.ObjectLock, error) {
	o, err := c.statVersion()
	if err == nil && o.Lock == (client.ObjectLock{}) { // for a locked version, the bucket needs no check
		err = c.requireObjectLock()
	}
	return o.Lock, err
}

func (c *request) getObjectRetention(lock client.ObjectLock) error {
	if lock.Mode == "" {
		return errNoLock
	}
	return c.out.replyXML(s3xml.Retention{Mode: strings.ToUpper(lock.Mode), RetainUntilDate: new(s3xml.Timestamp(lock.Until))})
}

// putObjectRetention sets the retention of a version. An empty document removes the retention.
func (c *request) putObjectRetention(document s3xml.Retention) error {
	var next client.Retention
	next.Mode = s3xml.LockModes[document.Mode]
	hasMode, hasDate := document.Mode != "", document.RetainUntilDate != nil
	unknownMode := hasMode && next.Mode == ""
	if len(document.Other) > 0 || hasMode != hasDate || unknownMode {
		return s3err.ErrMalformedXML
	}
	if next.Mode != "" {
		next.Until = time.Time(*document.RetainUntilDate)
		if err := checkFuture(next.Until, "RetainUntilDate"); err != nil {
			return err
		}
	}
	err := c.update(client.ObjectChange{Retention: &next, BypassGovernance: bypassesGovernance(c.header)})
	return c.explainLock(err)
}

func (c *request) getObjectLegalHold(lock client.ObjectLock) error {
	if lock.Hold {
		return c.out.replyXML(s3xml.LegalHold{Status: "ON"})
	}
	return c.out.replyXML(s3xml.LegalHold{Status: "OFF"})
}

func (c *request) putObjectLegalHold(document s3xml.LegalHold) error {
	knownStatus := document.Status == "ON" || document.Status == "OFF"
	if !knownStatus || len(document.Other) > 0 {
		return s3err.ErrMalformedXML
	}
	return c.explainLock(c.update(client.ObjectChange{Hold: new(document.Status == "ON")}))
}
