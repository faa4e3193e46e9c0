package conclave

import (
	"context"
	"crypto"
	"crypto/rsa"
	"fmt"
	"io"
	"strings"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

// Decrypter is a [crypto.Decrypter] for RSA-OAEP whose private key stays in the cluster. It is safe for concurrent use.
//
// It keeps its key and version when the key is rotated or its alias moves.
type Decrypter struct {
	key keyVersion
}

var _ crypto.Decrypter = (*Decrypter)(nil)

// Decrypter fetches the public key of an rsa-oaep key, which takes the role Verifier. Decrypting takes the role Decrypter.
//
// Version 0 selects the version that is primary at this moment. The context applies only to this call.
func (c *Client) Decrypter(ctx context.Context, key string, version uint32) (*Decrypter, error) {
	found, err := c.keyVersion(ctx, key, version)
	if err != nil {
		return nil, err
	}

	if !strings.HasPrefix(found.algorithm, decryptingAlgorithms) {
		problem := fmt.Sprintf("the %s key %s cannot be a crypto.Decrypter", found.algorithm, key)
		return nil, conclaveerr.New(conclaveerr.KeyKind, problem, "use an algorithm such as rsa-oaep-3072")
	}
	return &Decrypter{found}, nil
}

// Public returns an [*rsa.PublicKey].
func (d *Decrypter) Public() crypto.PublicKey {
	return d.key.public
}

// KeyID returns the ID of the key.
func (d *Decrypter) KeyID() string {
	return d.key.keyID
}

// Version returns the key version that decrypts.
func (d *Decrypter) Version() uint32 {
	return d.key.version
}

// Decrypt is [Decrypter.DecryptContext] with only the client's timeout.
func (d *Decrypter) Decrypt(_ io.Reader, ciphertext []byte, options crypto.DecrypterOpts) ([]byte, error) {
	return d.DecryptContext(context.Background(), ciphertext, options)
}

// DecryptContext requires [*rsa.OAEPOptions] with the same hash for OAEP and MGF1. Conclave does not decrypt PKCS #1 v1.5.
func (d *Decrypter) DecryptContext(ctx context.Context, ciphertext []byte, options crypto.DecrypterOpts) ([]byte, error) {
	oaep, _ := options.(*rsa.OAEPOptions)
	if oaep == nil || (oaep.MGFHash != 0 && oaep.MGFHash != oaep.Hash) {
		problem := "only RSA-OAEP with the same hash for OAEP and MGF1 is supported"
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass &rsa.OAEPOptions{Hash: crypto.SHA256}")
	}
	hash, err := hashName(oaep.Hash)
	if err != nil {
		return nil, err
	}

	answer, err := d.key.client.Crypto.DecryptAsymmetric(ctx, &v1.DecryptAsymmetricRequest{
		Key:        d.key.keyID,
		Version:    d.key.version,
		Ciphertext: ciphertext,
		Hash:       hash,
		Label:      oaep.Label,
	})
	if err != nil {
		return nil, err
	}
	return answer.Plaintext.Reveal(), nil
}
