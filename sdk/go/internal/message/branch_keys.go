package message

import (
	"bytes"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/clock"
)

const (
	messageKeyLabel = "conclave/message-key/v2"
	indexKeyLabel   = "conclave/index-key/v2"
)

// BranchKeys are one tenant's keys of format 2, for all enabled versions. They never change.
type BranchKeys struct {
	// Encrypts is false if the key writes format 1, so that these keys only decrypt and index.
	Encrypts bool
	// ReencryptAfter is for how long after their arrival other clients may still use an older version.
	ReencryptAfter time.Duration

	keyID    []byte
	versions []branchKey // The oldest comes first, and the primary last.
}

type branchKey struct {
	version     uint32
	indexesFrom clock.Instant
	secret      v1.Secret
}

// NewBranchKeys checks the result of a node.
func NewBranchKeys(result *v1.DerivedBranchKeys, arrived clock.Instant) (*BranchKeys, error) {
	var versions []branchKey
	for _, key := range result.Versions {
		if key == nil || len(key.Plaintext.Reveal()) != keyBytes {
			return nil, malformedKey()
		}

		indexesFrom := arrived + time.Duration(key.IndexAfterMs)*time.Millisecond
		versions = append(versions, branchKey{key.Version, indexesFrom, key.Plaintext})
	}

	keyID, err := hex.DecodeString(strings.ReplaceAll(result.KeyID, "-", ""))
	hasPrimary := len(versions) > 0 && versions[len(versions)-1].version == result.PrimaryVersion
	if err != nil || len(keyID) != keyIDBytes || !hasPrimary {
		return nil, malformedKey()
	}

	return &BranchKeys{
		Encrypts:       result.MessageFormat == 2,
		ReencryptAfter: time.Duration(result.ReencryptAfterMs) * time.Millisecond,
		keyID:          keyID,
		versions:       versions,
	}, nil
}

// Encrypt returns a message under the primary version.
func (k *BranchKeys) Encrypt(plaintext, recordID []byte) ([]byte, error) {
	primary := &k.versions[len(k.versions)-1]
	header := make([]byte, header2Bytes, header2Bytes+len(plaintext)+tagBytes)
	copy(header, format2Marker)
	copy(header[markerBytes:], k.keyID)
	binary.BigEndian.PutUint32(header[markerBytes+keyIDBytes:], primary.version)
	rand.Read(header[prefix2Bytes:commitmentAt])

	key, commitment, err := primary.messageKey(header)
	if err != nil {
		return nil, err
	}
	copy(header[commitmentAt:], commitment)
	return Seal(header, key, nonceOf(header), plaintext, recordID)
}

// Reads reports whether the message has one of these keys' versions. Nil reads nothing.
func (k *BranchKeys) Reads(message Ciphertext) bool {
	return k != nil && k.keyOf(message) != nil
}

// Decrypt requires a message for which [BranchKeys.Reads] is true.
func (k *BranchKeys) Decrypt(message Ciphertext, recordID []byte) ([]byte, error) {
	header := message.Header()
	key, commitment, err := k.keyOf(message).messageKey(header)
	if err != nil {
		return nil, err
	}

	if !hmac.Equal(commitment, header[commitmentAt:]) {
		return nil, invalid("the message, its associated data or its context failed authentication")
	}
	return Open(message, key, nonceOf(header), recordID)
}

// Index returns the index value under the newest version that every reader is sure to have.
func (k *BranchKeys) Index(column string, value []byte, now clock.Instant) ([]byte, error) {
	for _, key := range slices.Backward(k.versions) {
		if key.indexesFrom <= now {
			return key.index(column, value)
		}
	}
	return nil, malformedKey()
}

// Lookup returns the index value under each version.
func (k *BranchKeys) Lookup(column string, value []byte) ([][]byte, error) {
	var values [][]byte
	for _, key := range k.versions {
		index, err := key.index(column, value)
		if err != nil {
			return nil, err
		}
		values = append(values, index)
	}
	return values, nil
}

func (k *BranchKeys) keyOf(message Ciphertext) *branchKey {
	if message.kind != Format2 || !bytes.HasPrefix(message.Bytes[markerBytes:], k.keyID) {
		return nil
	}

	version := message.Version()
	for position, key := range slices.Backward(k.versions) {
		if key.version == version {
			return &k.versions[position]
		}
	}
	return nil
}

func (k *branchKey) messageKey(header []byte) (key, commitment []byte, err error) {
	info := messageKeyLabel + string(header[:commitmentAt])
	output, err := hkdf.Expand(sha256.New, k.secret.Reveal(), info, keyBytes+commitmentBytes)
	if err != nil {
		return nil, nil, err
	}
	return output[:keyBytes], output[keyBytes:], nil
}

func (k *branchKey) index(column string, value []byte) ([]byte, error) {
	indexKey, err := hkdf.Expand(sha256.New, k.secret.Reveal(), indexKeyLabel+column, keyBytes)
	if err != nil {
		return nil, err
	}
	defer clear(indexKey)

	mac := hmac.New(sha256.New, indexKey)
	mac.Write(value)
	return mac.Sum(binary.BigEndian.AppendUint32(nil, k.version)), nil
}

func nonceOf(header []byte) []byte {
	return header[prefix2Bytes : prefix2Bytes+nonceBytes]
}
