package conclave_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"testing"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

func TestADecrypterKeepsItsVersionAndHonorsItsOptions(t *testing.T) {
	client := node.Client(t)
	importRSAKey(client, "inbox", "rsa-oaep-2048")
	decrypter := must(client.Decrypter(t.Context(), "inbox", 0))
	must(client.Keys.ImportKey(t.Context(), &v1.ImportKeyRequest{Into: "inbox", Plain: newRSAKey()}))
	if version := must(client.Decrypter(t.Context(), "inbox", 0)).Version(); version != 2 {
		t.Fatalf("a new decrypter has version %d", version)
	}

	label := []byte("mail")
	for _, hash := range []crypto.Hash{crypto.SHA1, crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		ciphertext := must(rsa.EncryptOAEP(hash.New(), rand.Reader, decrypter.Public().(*rsa.PublicKey), []byte("hello"), label))
		decrypt := func(options crypto.DecrypterOpts) ([]byte, error) { return decrypter.Decrypt(nil, ciphertext, options) }

		if plaintext := must(decrypt(&rsa.OAEPOptions{Hash: hash, Label: label})); string(plaintext) != "hello" {
			t.Errorf("%v: got %q", hash, plaintext)
		}
		wantReason(t, conclaveerr.CiphertextInvalid, errorOf(decrypt(&rsa.OAEPOptions{Hash: hash})))
		wantReason(t, conclaveerr.InvalidArgument, errorOf(decrypt(&rsa.OAEPOptions{Hash: hash, MGFHash: crypto.SHA224})))
		wantReason(t, conclaveerr.InvalidArgument, errorOf(decrypt(nil)))
	}
}
