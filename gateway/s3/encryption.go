package s3

import (
	"net/http"

	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3err"
	"github.com/dfs-go/dfs-go/gateway/s3/internal/s3xml"
	"github.com/dfs-go/dfs-go/internal/s3meta"
)

// DFS-Go leaves encryption at rest to the disks. Where the operator has stated that they are
// encrypted, every object is, whether or not its request has asked for it.

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	aes256           = "AES256"
)

var errNotEncrypted = s3err.New(http.StatusNotImplemented, "NotImplemented",
	"DFS-Go leaves encryption to the disks. If they are encrypted, start the gateway with --disks-encrypted; else do not ask for server-side encryption.")

// checkEncryption judges a header that asks for some.
func (c *call) checkEncryption(name, value string) error {
	switch {
	case name == encryptionHeader+"-Bucket-Key-Enabled" && value == "false":
		return nil
	case name != encryptionHeader:
		return s3err.NotImplemented("Encryption with a key of the customer (SSE-C) or of KMS")
	}
	return c.checkCipher(value)
}

func (c *call) checkCipher(name string) error {
	switch {
	case name == "aws:kms" || name == "aws:kms:dsse":
		return s3err.NotImplemented("Encryption with a key of KMS")
	case name != aes256:
		return s3err.InvalidArgument("The encryption method specified is not supported", "x-amz-server-side-encryption", name)
	case !c.face.config.DisksEncrypted:
		return errNotEncrypted
	}
	return nil
}

// tellEncryption is for the responses that describe an object or a part.
func (c *call) tellEncryption() {
	if c.face.config.DisksEncrypted {
		c.out.set("x-amz-server-side-encryption", aes256)
	}
}

func (c *call) putBucketEncryption(document s3xml.EncryptionConfiguration) error {
	if len(document.Rules) != 1 || document.Rules[0].Algorithm == "" {
		return s3err.ErrMalformedXML
	}
	rule := document.Rules[0]
	if err := c.checkCipher(rule.Algorithm); err != nil {
		return err
	}
	if rule.KeyID != "" {
		return s3err.InvalidArgument("A KMSMasterKeyID needs the algorithm aws:kms.", "ApplyServerSideEncryptionByDefault", "")
	}
	return c.bucket.configure(s3meta.AttrEncryption, aes256)
}

func (c *call) getBucketEncryption() error {
	if !c.face.config.DisksEncrypted {
		return s3err.ErrNotImplemented.With("additionalMessage", errNotEncrypted.Message)
	}
	_, err := c.bucket.setting(s3meta.AttrEncryption, s3err.New(http.StatusNotFound, "ServerSideEncryptionConfigurationNotFoundError", "The server side encryption configuration was not found"))
	if err != nil {
		return err
	}
	return c.out.replyXML(s3xml.EncryptionConfiguration{Rules: []s3xml.EncryptionRule{{Algorithm: aes256}}})
}

func (c *call) deleteBucketEncryption() error {
	if !c.face.config.DisksEncrypted {
		return s3err.ErrNotImplemented.With("additionalMessage", errNotEncrypted.Message)
	}
	return c.bucket.configure(s3meta.AttrEncryption, "")
}
