package conclave

import (
	"context"

	"example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/local"
)

// Encrypt has a node encrypt up to 64 KiB with the key that has this alias or ID.
// [CryptoService.Encrypt] has further options.
func (c *Client) Encrypt(ctx context.Context, key string, plaintext, associatedData []byte) ([]byte, error) {
	request := &conclavev1.EncryptRequest{Key: key, Plaintext: conclavev1.NewSecret(plaintext), AssociatedData: associatedData}
	answer, err := c.Crypto.Encrypt(ctx, request)
	return orEmpty(answer).Ciphertext, err
}

// Decrypt has a node decrypt a ciphertext, which may also be conclave:v1:… text, base64 or hex.
// Unless the key is empty, a ciphertext of another key is refused.
func (c *Client) Decrypt(ctx context.Context, key string, ciphertext, associatedData []byte) ([]byte, error) {
	request := &conclavev1.DecryptRequest{Key: key, Ciphertext: ciphertext, AssociatedData: associatedData}
	answer, err := c.Crypto.Decrypt(ctx, request)
	if err != nil {
		return nil, err
	}
	return local.PlaintextOf(answer), nil
}

// Sign signs a message with the key's default hash and padding. [CryptoService.Sign] has further options.
func (c *Client) Sign(ctx context.Context, key string, message []byte) ([]byte, error) {
	answer, err := c.Crypto.Sign(ctx, &conclavev1.SignRequest{Key: key, Message: conclavev1.NewSecret(message)})
	return orEmpty(answer).Signature, err
}

// Verify reports whether a signature or MAC is valid under any usable version of the key. A mismatch is no error,
// unless the key has other versions, such as a disabled one: that fails with VERSION_STATE.
func (c *Client) Verify(ctx context.Context, key string, message, signature []byte) (bool, error) {
	answer, err := c.Crypto.Verify(ctx, &conclavev1.VerifyRequest{Key: key, Message: conclavev1.NewSecret(message), Signature: signature})
	return orEmpty(answer).Valid, err
}
