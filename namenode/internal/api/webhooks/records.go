package webhooks

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

type object = map[string]any

// recordOf makes Amazon's JSON for an event. It also returns the part that is about the object.
func recordOf(e *fsm.Notification) (record, about object) {
	about = object{"key": strings.ReplaceAll(url.QueryEscape(e.Key), "%2F", "/"), "sequencer": fmt.Sprintf("%016X", e.Sequence)}
	if iam.DescribesObject(e.Name) {
		about["size"], about["eTag"] = e.Size, e.ETag
		metadata := s3meta.EventMetadata(e.Key, e.Metadata)
		about["contentType"] = metadata[s3meta.AttrType]
		about["userMetadata"] = metadata
	}
	if e.VersionID != "" {
		about["versionId"] = e.VersionID
	}
	return object{
		"eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "", "eventName": e.Name,
		"eventTime":         time.UnixMilli(e.Time).UTC().Format("2006-01-02T15:04:05.000Z"),
		"userIdentity":      object{"principalId": e.Principal},
		"requestParameters": object{"sourceIPAddress": e.Address},
		"responseElements":  object{},
		"s3": object{
			"s3SchemaVersion": "1.0", "configurationId": e.Rule, "object": about,
			"bucket": object{"name": e.Bucket, "arn": "arn:aws:s3:::" + e.Bucket, "ownerIdentity": object{"principalId": e.Owner}},
		},
	}, about
}

// messageOf makes what a webhook gets. EventName and Key beside the record are what receivers know from MinIO.
func messageOf(e *fsm.Notification) object {
	record, _ := recordOf(e)
	return object{"EventName": "s3:" + e.Name, "Key": e.Bucket + "/" + e.Key, "Records": []object{record}}
}

// listenerRecordOf spells a record as MinIO does for listeners.
func listenerRecordOf(e *fsm.Notification) object {
	record, about := recordOf(e)
	record["eventVersion"] = "2.0"
	record["eventName"] = "s3:" + e.Name
	about["key"] = e.Key
	about["versionId"] = e.VersionID
	return record
}
