package conclave

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"fmt"
	"io"
	"strings"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

// Signer is a [crypto.Signer] whose private key stays in the cluster. It is safe for concurrent use.
//
// It keeps its key and version when the key is rotated or its alias moves, so its signatures match its certificate.
type Signer struct {
	key keyVersion
}

var _ crypto.Signer = (*Signer)(nil)

// Signer fetches the public key of an Ed25519, ECDSA or RSA key, which takes the role Verifier. Signing takes the role Signer.
//
// Version 0 selects the version that signs by default at this moment. For an existing certificate, pass the version for
// which it was issued. The context applies only to this call.
func (c *Client) Signer(ctx context.Context, key string, version uint32) (*Signer, error) {
	found, err := c.keyVersion(ctx, key, version)
	if err != nil {
		return nil, err
	}

	family, _, _ := strings.Cut(found.algorithm, "-")
	signs := family == "ed25519" || family == "ecdsa" || family == "rsa"
	if !signs || strings.HasPrefix(found.algorithm, decryptingAlgorithms) {
		problem := fmt.Sprintf("the %s key %s cannot be a crypto.Signer", found.algorithm, key)
		return nil, conclaveerr.New(conclaveerr.KeyKind, problem, "use an algorithm such as ecdsa-p256, ed25519 or rsa-3072")
	}
	return &Signer{found}, nil
}

// Public returns an [ed25519.PublicKey], an [*ecdsa.PublicKey] or an [*rsa.PublicKey].
func (s *Signer) Public() crypto.PublicKey {
	return s.key.public
}

// KeyID returns the ID of the key.
func (s *Signer) KeyID() string {
	return s.key.keyID
}

// Version returns the key version that signs.
func (s *Signer) Version() uint32 {
	return s.key.version
}

// Sign is [Signer.SignContext] with only the client's timeout. The node supplies the randomness.
func (s *Signer) Sign(_ io.Reader, digest []byte, options crypto.SignerOpts) ([]byte, error) {
	return s.SignContext(context.Background(), digest, options)
}

// SignContext signs like the private keys of the standard library: a whole message with Ed25519, and otherwise a digest of
// SHA-256, SHA-384 or SHA-512. RSA uses PSS if the options are [*rsa.PSSOptions], and otherwise PKCS #1 v1.5.
func (s *Signer) SignContext(ctx context.Context, digest []byte, options crypto.SignerOpts) ([]byte, error) {
	if options == nil {
		options = crypto.Hash(0)
	}

	var request *v1.SignRequest
	var err error
	switch public := s.key.public.(type) {
	case *ecdsa.PublicKey:
		request, err = ecdsaRequest(digest, options.HashFunc())
	case *rsa.PublicKey:
		request, err = rsaRequest(public, digest, options)
	default:
		request, err = ed25519Request(digest, options)
	}
	if err != nil {
		return nil, err
	}

	request.Key = s.key.keyID
	request.Version = s.key.version
	answer, err := s.key.client.Crypto.Sign(ctx, request)
	if err != nil {
		return nil, err
	}
	return answer.Signature, nil
}

func ed25519Request(message []byte, options crypto.SignerOpts) (*v1.SignRequest, error) {
	variant, _ := options.(*ed25519.Options)
	if options.HashFunc() != 0 || (variant != nil && variant.Context != "") {
		problem := "Ed25519ph and Ed25519ctx are not supported"
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass the whole message, and crypto.Hash(0)")
	}
	return &v1.SignRequest{Message: v1.NewSecret(message)}, nil
}

func ecdsaRequest(digest []byte, hash crypto.Hash) (*v1.SignRequest, error) {
	// The signature does not depend on the name of the hash, so callers of crypto/ecdsa often leave it out.
	for known := range hashNames {
		if hash == 0 && known.Size() == len(digest) {
			hash = known
		}
	}
	return digestRequest(digest, hash)
}

func rsaRequest(public *rsa.PublicKey, digest []byte, options crypto.SignerOpts) (*v1.SignRequest, error) {
	request, err := digestRequest(digest, options.HashFunc())
	if err != nil {
		return nil, err
	}

	pss, isPSS := options.(*rsa.PSSOptions)
	if !isPSS {
		request.Padding = "pkcs1"
		return request, nil
	}

	request.Padding = "pss"
	if pss.SaltLength == rsa.PSSSaltLengthEqualsHash || pss.SaltLength == len(digest) {
		return request, nil
	}

	// The encoding has two bytes besides the digest and the salt.
	longest := public.Size() - len(digest) - 2
	if pss.SaltLength < 0 || pss.SaltLength > longest {
		problem := fmt.Sprintf("the salt cannot have %d bytes; this key allows up to %d", pss.SaltLength, longest)
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass rsa.PSSSaltLengthEqualsHash")
	}

	saltLength := uint32(pss.SaltLength)
	if pss.SaltLength == rsa.PSSSaltLengthAuto {
		saltLength = uint32(longest)
	}
	request.SaltLength = &saltLength
	return request, nil
}

func digestRequest(digest []byte, hash crypto.Hash) (*v1.SignRequest, error) {
	name, err := hashName(hash)
	if err != nil {
		return nil, err
	}

	// Without this check, a nil digest would have the node sign the empty message.
	if len(digest) != hash.Size() {
		problem := fmt.Sprintf("a digest of %v has %d bytes, not %d", hash, hash.Size(), len(digest))
		return nil, conclaveerr.New(conclaveerr.InvalidArgument, problem, "hash the message first")
	}
	return &v1.SignRequest{Digest: digest, Hash: name}, nil
}
