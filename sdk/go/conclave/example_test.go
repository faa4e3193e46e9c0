package conclave_test

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log"

	"example.org/conclave/sdk/go/conclave"
	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

func Example() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	ciphertext, err := client.Encrypt(ctx, "demo", []byte("hello"), nil)
	if err != nil {
		log.Fatal(err)
	}
	plaintext, err := client.Decrypt(ctx, "demo", ciphertext, nil)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(string(plaintext))
	// Output: hello
}

func Example_errors() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	_, err = client.Encrypt(ctx, "missing", []byte("hello"), nil)
	fmt.Println(errors.Is(err, conclaveerr.NotFound))

	var refusal *conclaveerr.Error
	if errors.As(err, &refusal) {
		fmt.Println(refusal.Reason)
	}
	// Output:
	// true
	// NOT_FOUND
}

func Example_lists() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	request := &v1.ListKeysRequest{Labels: map[string]string{"team": "shop"}}
	for key, err := range client.Keys.ListKeysAll(ctx, request) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(key.Aliases)
	}
	// Output: [web]
}

// The key has a maximum cache age and message format 2.
func ExampleClient_Local() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	local, err := client.Local("orders")
	if err != nil {
		log.Fatal(err)
	}

	tenant := []byte(`{"tenant":"a"}`)
	rowID := []byte("17")
	message, err := local.Encrypt(ctx, []byte("ada@example.org"), tenant, rowID)
	if err != nil {
		log.Fatal(err)
	}
	plaintext, err := local.Decrypt(ctx, message, tenant, rowID)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s, with %d call\n", plaintext, client.CacheStats().Misses)
	// Output: ada@example.org, with 1 call
}

func ExampleLocalCipher_Lookup() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	local, err := client.Local("orders")
	if err != nil {
		log.Fatal(err)
	}

	// A writer stores one value with the row.
	index, err := local.Index(ctx, "users.email", []byte("ada@example.org"), nil)
	if err != nil {
		log.Fatal(err)
	}
	rows := map[string]string{string(index): "row 17"}

	// A reader searches for the values of all key versions.
	candidates, err := local.Lookup(ctx, "users.email", []byte("ada@example.org"), nil)
	if err != nil {
		log.Fatal(err)
	}
	for _, candidate := range candidates {
		if row, isFound := rows[string(candidate)]; isFound {
			fmt.Println(row)
		}
	}
	// Output: row 17
}

func ExampleClient_Signer() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	signer, err := client.Signer(ctx, "web", 0)
	if err != nil {
		log.Fatal(err)
	}

	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{DNSNames: []string{"example.org"}}, signer)
	if err != nil {
		log.Fatal(err)
	}
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(request.SignatureAlgorithm, "by version", signer.Version())
	// Output: ECDSA-SHA256 by version 1
}

func ExampleClient_Decrypter() {
	ctx := context.Background()
	client, err := conclave.New()
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()

	decrypter, err := client.Decrypter(ctx, "inbox", 0)
	if err != nil {
		log.Fatal(err)
	}

	ciphertext, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, decrypter.Public().(*rsa.PublicKey), []byte("hello"), nil)
	if err != nil {
		log.Fatal(err)
	}
	plaintext, err := decrypter.DecryptContext(ctx, ciphertext, &rsa.OAEPOptions{Hash: crypto.SHA256})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(string(plaintext))
	// Output: hello
}
