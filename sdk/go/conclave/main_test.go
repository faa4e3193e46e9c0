package conclave_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"log"
	"os"
	"strings"
	"testing"

	"example.org/conclave/sdk/go/conclave"
	"example.org/conclave/sdk/go/conclaveerr"
	"example.org/conclave/sdk/go/conclavetest"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

var (
	node    *conclavetest.Node
	program = cmp.Or(os.Getenv("CONCLAVE_BIN"), "conclave")
)

func TestMain(m *testing.M) {
	var err error
	if node, err = conclavetest.Start(context.Background()); err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	// The examples read the environment, and expect these keys.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CONCLAVE_") {
			os.Unsetenv(name)
		}
	}
	for name, value := range node.Env() {
		os.Setenv(name, value)
	}
	client := must(conclave.New())
	defer client.Close()
	createCachedKey(client, "orders")
	must(client.Keys.CreateKey(context.Background(), &v1.CreateKeyRequest{
		Alias:     "web",
		Algorithm: "ecdsa-p256",
		Labels:    map[string]string{"team": "shop"},
	}))
	importRSAKey(client, "inbox", "rsa-oaep-2048")

	m.Run()
}

func createCachedKey(client *conclave.Client, alias string) {
	ctx := context.Background()
	must(client.Keys.CreateKey(ctx, &v1.CreateKeyRequest{Alias: alias}))
	must(client.Keys.SetCacheAge(ctx, &v1.SetCacheAgeRequest{Key: alias, MaxCacheAgeS: 3_600}))
	must(client.Keys.SetMessageFormat(ctx, &v1.SetMessageFormatRequest{Key: alias, MessageFormat: 2}))
}

// importRSAKey saves the seconds that a debug build takes to generate a key.
func importRSAKey(client *conclave.Client, alias, algorithm string) {
	must(client.Keys.ImportKey(context.Background(), &v1.ImportKeyRequest{Alias: alias, Algorithm: algorithm, Plain: newRSAKey()}))
}

func newRSAKey() v1.Secret {
	return v1.NewSecret(must(x509.MarshalPKCS8PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048)))))
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[Value any](_ Value, err error) error {
	return err
}

func wantReason(t *testing.T, reason conclaveerr.Reason, err error) {
	t.Helper()
	if !errors.Is(err, reason) {
		t.Errorf("got %v, want %v", err, reason)
	}
}
