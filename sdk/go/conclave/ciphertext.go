package conclave

import (
	"context"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/local"
	"example.org/conclave/sdk/go/internal/message"
)

// CiphertextKind is the format of a ciphertext.
type CiphertextKind string

const (
	// CiphertextRemote is a result of [Client.Encrypt].
	CiphertextRemote = CiphertextKind(message.Remote)
	// CiphertextStream is an encrypted file, which this module cannot decrypt.
	CiphertextStream = CiphertextKind(message.Stream)
	// CiphertextLocal1 is a local message of format 1.
	CiphertextLocal1 = CiphertextKind(message.Format1)
	// CiphertextLocal2 is a local message of format 2.
	CiphertextLocal2 = CiphertextKind(message.Format2)
)

// CiphertextInfo is what the header of a ciphertext says. Only decrypting authenticates it.
type CiphertextInfo struct {
	Kind    CiphertextKind
	KeyID   string
	Version uint32
}

// Inspect returns the kind, the key and the key version of any ciphertext, without a call.
func Inspect(ciphertext []byte) (CiphertextInfo, error) {
	parsed, err := message.Parse(ciphertext)
	if err != nil {
		return CiphertextInfo{}, err
	}
	return CiphertextInfo{CiphertextKind(parsed.Kind()), parsed.KeyID(), parsed.Version()}, nil
}

// Rewrap moves a ciphertext, or a local message of format 1, to the primary version of its key.
// Unless the key is empty, a ciphertext of another key is refused.
func (c *Client) Rewrap(ctx context.Context, key string, ciphertext, associatedData []byte) ([]byte, error) {
	if info, _ := Inspect(ciphertext); info.Kind == CiphertextLocal1 || info.Kind == CiphertextLocal2 {
		cipher := local.NewCipher(c.caller, c.caches, key, local.Settings{})
		results, err := cipher.Rewrap(ctx, []local.Record{{Ciphertext: ciphertext, AssociatedData: associatedData}})
		if err != nil {
			return nil, err
		}
		return results[0], nil
	}

	answer, err := c.Crypto.Rewrap(ctx, &v1.RewrapRequest{Key: key, Ciphertext: ciphertext, AssociatedData: associatedData})
	if err != nil {
		return nil, err
	}
	return answer.Ciphertext, nil
}
