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

type jsonObject = map[string]any

// recordOf makes Amazon's JSON for an event. It also returns about, the map in the record that describes the S3
// object, so that the caller can change it.
func recordOf(e *fsm.Notification) (record, about jsonObject) {
	escapedKey := strings.ReplaceAll(url.QueryEscape(e.Key), "%2F", "/")
	about = jsonObject{"key": escapedKey, "sequencer": fmt.Sprintf("%016X", e.Sequence)}
	if iam.DescribesObject(e.Name) {
		about["size"], about["eTag"] = e.Size, e.ETag
		metadata := s3meta.EventMetadata(e.Key, e.Metadata)
		about["contentType"] = metadata[s3meta.AttrType]
		about["userMetadata"] = metadata
	}
	if e.VersionID != "" {
		about["versionId"] = e.VersionID
	}
	return jsonObject{
		"eventVersion": "2.1", "eventSource": "aws:s3", "awsRegion": "", "eventName": e.Name,
		"eventTime":         time.UnixMilli(e.Time).UTC().Format("2006-01-02T15:04:05.000Z"),
		"userIdentity":      jsonObject{"principalId": e.Principal},
		"requestParameters": jsonObject{"sourceIPAddress": e.Address},
		"responseElements":  jsonObject{},
		"s3": jsonObject{
			"s3SchemaVersion": "1.0", "configurationId": e.Rule, "object": about,
			"bucket": jsonObject{"name": e.Bucket, "arn": "arn:aws:s3:::" + e.Bucket, "ownerIdentity": jsonObject{"principalId": e.Owner}},
		},
	}, about
}

// messageOf makes what a webhook gets. MinIO adds EventName and Key, and receivers expect them.
func messageOf(e *fsm.Notification) jsonObject {
	record, _ := recordOf(e)
	return jsonObject{"EventName": "s3:" + e.Name, "Key": e.Bucket + "/" + e.Key, "Records": []jsonObject{record}}
}

// listenerRecordOf spells a record as MinIO does for listeners.
func listenerRecordOf(e *fsm.Notification) jsonObject {
	record, about := recordOf(e)
	record["eventVersion"] = "2.0"
	record["eventName"] = "s3:" + e.Name
	about["key"] = e.Key
	about["versionId"] = e.VersionID
	return record
}
