package s3

import (
	"encoding/xml"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// DFS-Go leaves encryption at rest to the disks. Where the operator has stated that they are
// encrypted, every object is, whether or not its request has asked for it.

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	aes256           = "AES256"
)

var errNotEncrypted = problem(http.StatusNotImplemented, "NotImplemented",
	"DFS-Go leaves encryption to the disks. If they are encrypted, start the gateway with --disks-encrypted; else do not ask for server-side encryption.")

// checkEncryption judges a header that asks for some.
func (c *call) checkEncryption(name, value string) error {
	switch {
	case name == encryptionHeader+"-Bucket-Key-Enabled" && value == "false":
		return nil
	case name != encryptionHeader:
		return notImplemented("Encryption with a key of the customer (SSE-C) or of KMS")
	}
	return c.checkCipher(value)
}

func (c *call) checkCipher(name string) error {
	switch {
	case name == "aws:kms" || name == "aws:kms:dsse":
		return notImplemented("Encryption with a key of KMS")
	case name != aes256:
		return invalidArgument("The encryption method specified is not supported", "x-amz-server-side-encryption", name)
	case !c.face.config.DisksEncrypted:
		return errNotEncrypted
	}
	return nil
}

// tellEncryption is for the responses that describe an object or a part.
func (c *call) tellEncryption() {
	if c.face.config.DisksEncrypted {
		c.set("x-amz-server-side-encryption", aes256)
	}
}

type encryptionConfiguration struct {
	XMLName xml.Name         `xml:"ServerSideEncryptionConfiguration"`
	Rules   []encryptionRule `xml:"Rule"`
}

type encryptionRule struct {
	Algorithm        string `xml:"ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
	KeyID            string `xml:"ApplyServerSideEncryptionByDefault>KMSMasterKeyID,omitempty"`
	BucketKeyEnabled bool   // means something only with KMS
}

func (c *call) putBucketEncryption() error {
	var document encryptionConfiguration
	if err := c.readXML(&document); err != nil {
		return err
	}
	if len(document.Rules) != 1 || document.Rules[0].Algorithm == "" {
		return errMalformedXML
	}
	rule := document.Rules[0]
	if err := c.checkCipher(rule.Algorithm); err != nil {
		return err
	}
	if rule.KeyID != "" {
		return invalidArgument("A KMSMasterKeyID needs the algorithm aws:kms.", "ApplyServerSideEncryptionByDefault", "")
	}
	return c.configure(s3meta.AttrEncryption, aes256)
}

func (c *call) getBucketEncryption() error {
	if !c.face.config.DisksEncrypted {
		return errNotImplemented.with("additionalMessage", errNotEncrypted.message)
	}
	_, err := c.setting(s3meta.AttrEncryption, problem(http.StatusNotFound, "ServerSideEncryptionConfigurationNotFoundError", "The server side encryption configuration was not found"))
	if err != nil {
		return err
	}
	return c.replyXML(encryptionConfiguration{Rules: []encryptionRule{{Algorithm: aes256}}})
}

func (c *call) deleteBucketEncryption() error {
	if !c.face.config.DisksEncrypted {
		return errNotImplemented.with("additionalMessage", errNotEncrypted.message)
	}
	return c.unconfigure(s3meta.AttrEncryption)
}
