package conclave

import (
	"context"
	"crypto"
	"crypto/x509"
	"fmt"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

// decryptingAlgorithms begins the names of the algorithms that a [Decrypter] supports.
const decryptingAlgorithms = "rsa-oaep-"

// hashNames has the API's name of each hash. A node accepts SHA-1 only for OAEP.
var hashNames = map[crypto.Hash]string{
	crypto.SHA1:   "sha1",
	crypto.SHA256: "sha256",
	crypto.SHA384: "sha384",
	crypto.SHA512: "sha512",
}

// keyVersion is one key pair. It names its key by ID, because an alias can move.
type keyVersion struct {
	client    *Client
	keyID     string
	version   uint32
	algorithm string
	public    crypto.PublicKey
}

func (c *Client) keyVersion(ctx context.Context, key string, version uint32) (keyVersion, error) {
	answer, err := c.Crypto.GetPublicKey(ctx, &v1.GetPublicKeyRequest{Key: key, Version: version})
	if err != nil {
		return keyVersion{}, err
	}

	public, err := x509.ParsePKIXPublicKey(answer.DER)
	if err != nil {
		problem := fmt.Sprintf("crypto/x509 cannot read the %s key %s: %v", answer.Algorithm, key, err)
		return keyVersion{}, conclaveerr.New(conclaveerr.KeyKind, problem, "use the calls of Client.Crypto with this key")
	}
	return keyVersion{c, answer.KeyID, answer.Version, answer.Algorithm, public}, nil
}

func hashName(hash crypto.Hash) (string, error) {
	name, isKnown := hashNames[hash]
	if !isKnown {
		problem := fmt.Sprintf("the hash is not supported: %v", hash)
		return "", conclaveerr.New(conclaveerr.InvalidArgument, problem, "use SHA-256, SHA-384 or SHA-512")
	}
	return name, nil
}
