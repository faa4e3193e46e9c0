package message

import (
	"crypto/aes"
	"crypto/cipher"

	"example.org/conclave/sdk/go/conclaveerr"
)

const (
	keyBytes   = 32
	nonceBytes = 12
)

// Seal appends the body and the tag to a header of either format. It clears the message key, which must encrypt only once.
func Seal(header, key, nonce, plaintext, recordID []byte) ([]byte, error) {
	aead, err := newAEAD(key, nonce)
	if err != nil {
		return nil, err
	}
	return aead.Seal(header, nonce, plaintext, recordID), nil
}

// Open decrypts a message of either format, and clears the message key.
func Open(message Ciphertext, key, nonce, recordID []byte) ([]byte, error) {
	aead, err := newAEAD(key, nonce)
	if err != nil {
		return nil, err
	}

	// An empty plaintext must not be nil, which database/sql would store as NULL.
	plaintext, err := aead.Open([]byte{}, nonce, message.Bytes[message.headerBytes:], recordID)
	if err != nil {
		return nil, invalid("the message or its record ID failed authentication")
	}
	return plaintext, nil
}

func newAEAD(key, nonce []byte) (cipher.AEAD, error) {
	defer clear(key)
	if len(key) != keyBytes || len(nonce) != nonceBytes {
		return nil, malformedKey()
	}

	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

func malformedKey() error {
	return conclaveerr.New(conclaveerr.Unknown, "the node has returned a key of an unknown form", "upgrade this module")
}
