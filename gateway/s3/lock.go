package s3

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	modeHeader  = "x-amz-object-lock-mode"
	untilHeader = "x-amz-object-lock-retain-until-date"
	holdHeader  = "x-amz-object-lock-legal-hold"
)

// modes are ours for those of S3.
var modes = map[string]string{"GOVERNANCE": client.Governance, "COMPLIANCE": client.Compliance}

var errNoLock = problem(http.StatusNotFound, "NoSuchObjectLockConfiguration", "The specified object does not have a ObjectLock configuration.")

// parseLock reads the three headers of a write, or the attributes in which an upload has kept them.
func parseLock(get func(name string) string) (lock client.ObjectLock, err error) {
	mode, until, hold := get(modeHeader), get(untilHeader), get(holdHeader)
	const both = untilHeader + " and " + modeHeader + " must both be supplied."
	switch lock.Mode, lock.Hold = modes[mode], hold == "ON"; {
	case mode == "" && until != "":
		return lock, invalidArgument(both, modeHeader, "")
	case mode != "" && until == "":
		return lock, invalidArgument(both, untilHeader, "")
	case mode != "" && lock.Mode == "":
		return lock, invalidArgument("Unknown wormMode directive.", modeHeader, mode)
	case hold != "" && hold != "OFF" && !lock.Hold:
		return lock, invalidArgument("Legal Hold must be either of 'ON' or 'OFF'", holdHeader, hold)
	case until != "":
		if lock.Until, err = time.Parse(time.RFC3339Nano, until); err != nil {
			return lock, invalidArgument("The retain until date must be provided in ISO 8601 format", untilHeader, until)
		}
	}
	return lock, nil
}

func checkFuture(until time.Time, name string) error {
	if !until.After(time.Now()) {
		return invalidArgument("The retain until date must be in the future!", name, until.Format(time.RFC3339))
	}
	return nil
}

// newLock returns the lock that the request gives to an object.
func (c *call) newLock() (client.ObjectLock, error) {
	lock, err := parseLock(c.header.Get)
	if err == nil && lock.Mode != "" {
		err = checkFuture(lock.Until, untilHeader)
	}
	return lock, err
}

// demandLock refuses a bucket that has no object lock.
func (c *call) demandLock() error {
	config, err := c.bucketConfig()
	switch {
	case err != nil || config.ObjectLock:
		return err
	case c.op.sub == "retention" || c.op.sub == "legal-hold":
		return invalidRequest("Bucket is missing Object Lock Configuration")
	}
	return invalidRequest("Bucket is missing ObjectLockConfiguration") // Amazon has both spellings
}

// explainLock asks whether the bucket has object lock only when a request for a lock was refused.
func (c *call) explainLock(err error) error {
	if errors.Is(err, client.ErrInvalid) {
		return cmp.Or(c.demandLock(), err)
	}
	return err
}

// tellLock gives the response the headers of a lock.
func (c *call) tellLock(lock client.ObjectLock) {
	if lock.Mode != "" {
		c.set(modeHeader, strings.ToUpper(lock.Mode))
		c.set(untilHeader, lock.Until.UTC().Format(timeLayout))
	}
	if lock.Hold {
		c.set(holdHeader, "ON")
	}
}

func (c *call) bypassesGovernance() bool {
	return strings.EqualFold(c.header.Get("X-Amz-Bypass-Governance-Retention"), "true")
}

// lockNewBucket gives the bucket that CreateBucket has just made object lock, if that is asked for.
// A bucket that cannot have it does not stay.
func (c *call) lockNewBucket() error {
	if !strings.EqualFold(c.header.Get("X-Amz-Bucket-Object-Lock-Enabled"), "true") {
		return nil
	}
	err := c.objects().SetVersioning(c.Context, true)
	if err == nil {
		err = c.objects().SetObjectLock(c.Context, client.DefaultRetention{})
	}
	if err == nil {
		return nil
	}
	if left := c.user.Remove(c.Context, c.dir); left != nil {
		return dfs.Errorf(dfs.CodeOf(err), "the bucket was made, and may have no object lock: %w", err)
	}
	return c.bucketState(err)
}

type lockConfiguration struct {
	XMLName           xml.Name `xml:"ObjectLockConfiguration"`
	ObjectLockEnabled string
	Rule              *lockRule
	Other             unknown `xml:",any"`
}

type lockRule struct {
	DefaultRetention struct {
		Mode        string
		Days, Years *int
		Other       unknown `xml:",any"`
	}
	Other unknown `xml:",any"`
}

func (c *call) getObjectLockConfiguration() error {
	config, err := c.bucketConfig()
	if err != nil {
		return err
	}
	if !config.ObjectLock {
		return problem(http.StatusNotFound, "ObjectLockConfigurationNotFoundError", "Object Lock configuration does not exist for this bucket.").with("BucketName", c.bucket)
	}
	document := lockConfiguration{ObjectLockEnabled: "Enabled"}
	if stored := config.DefaultRetention; stored.Mode != "" {
		document.Rule = new(lockRule)
		shown := &document.Rule.DefaultRetention
		shown.Mode, shown.Days, shown.Years = strings.ToUpper(stored.Mode), some(stored.Days), some(stored.Years)
	}
	return c.replyXML(document)
}

func (c *call) putObjectLockConfiguration() error {
	var document lockConfiguration
	if err := c.readXML(&document); err != nil {
		return err
	}
	if document.ObjectLockEnabled != "Enabled" || len(document.Other) > 0 {
		return errMalformedXML
	}
	retention, err := document.Rule.parse()
	if err != nil {
		return err
	}
	return c.bucketState(c.objects().SetObjectLock(c.Context, retention))
}

// parse takes a nil rule for none.
func (r *lockRule) parse() (out client.DefaultRetention, _ error) {
	if r == nil {
		return out, nil
	}
	given := &r.DefaultRetention
	if out.Mode = modes[given.Mode]; out.Mode == "" || (given.Days == nil) == (given.Years == nil) || len(r.Other)+len(given.Other) > 0 {
		return out, errMalformedXML
	}
	period, most := &out.Days, dfs.MaxRetentionDays
	if given.Years != nil {
		period, most = &out.Years, most/365
	}
	if *period = *cmp.Or(given.Days, given.Years); *period < 1 || *period > most {
		return out, problem(http.StatusBadRequest, "InvalidRetentionPeriod", fmt.Sprintf("The default retention period must be an integer from 1 to %d.", most))
	}
	return out, nil
}

type retention struct {
	XMLName         xml.Name `xml:"Retention"`
	Mode            string
	RetainUntilDate *timestamp
	Other           unknown `xml:",any"`
}

// lockOfVersion returns that of the version that the URL names, in a bucket with object lock.
func (c *call) lockOfVersion() (client.ObjectLock, error) {
	o, err := c.stat(c.key, c.query.Get("versionId"))
	if err == nil && o.Lock == (client.ObjectLock{}) {
		err = c.demandLock()
	}
	return o.Lock, err
}

func (c *call) getObjectRetention() error {
	lock, err := c.lockOfVersion()
	if err != nil {
		return err
	}
	if lock.Mode == "" {
		return errNoLock
	}
	return c.replyXML(retention{Mode: strings.ToUpper(lock.Mode), RetainUntilDate: new(timestamp(lock.Until))})
}

// putObjectRetention takes an empty document for the removal of the retention.
func (c *call) putObjectRetention() error {
	var document retention
	if err := c.readXML(&document); err != nil {
		return err
	}
	var next client.Retention
	switch next.Mode = modes[document.Mode]; {
	case len(document.Other) > 0, (document.Mode == "") != (document.RetainUntilDate == nil), document.Mode != "" && next.Mode == "":
		return errMalformedXML
	case next.Mode != "":
		next.Until = time.Time(*document.RetainUntilDate)
		if err := checkFuture(next.Until, "RetainUntilDate"); err != nil {
			return err
		}
	}
	return c.explainLock(c.update(client.ObjectChange{Retention: &next, BypassGovernance: c.bypassesGovernance()}))
}

type legalHold struct {
	XMLName xml.Name `xml:"LegalHold"`
	Status  string
	Other   unknown `xml:",any"`
}

func (c *call) getObjectLegalHold() error {
	lock, err := c.lockOfVersion()
	if err != nil {
		return err
	}
	if lock.Hold {
		return c.replyXML(legalHold{Status: "ON"})
	}
	return c.replyXML(legalHold{Status: "OFF"})
}

func (c *call) putObjectLegalHold() error {
	var document legalHold
	if err := c.readXML(&document); err != nil {
		return err
	}
	if document.Status != "ON" && document.Status != "OFF" || len(document.Other) > 0 {
		return errMalformedXML
	}
	return c.explainLock(c.update(client.ObjectChange{Hold: new(document.Status == "ON")}))
}
