package conclave_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.org/conclave/sdk/go/conclave"
	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

var sampleDigest = sha256.New().Sum(nil)

func newSigner(t *testing.T, client *conclave.Client, alias, algorithm string) *conclave.Signer {
	if algorithm == "rsa-2048" {
		importRSAKey(client, alias, algorithm)
	} else {
		must(client.Keys.CreateKey(t.Context(), &v1.CreateKeyRequest{Alias: alias, Algorithm: algorithm}))
	}
	return must(client.Signer(t.Context(), alias, 0))
}

// issue returns the certificate and its file.
func issue(t *testing.T, template, parent *x509.Certificate, subject, issuer crypto.Signer) (*x509.Certificate, string) {
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(time.Hour)
	der := must(x509.CreateCertificate(rand.Reader, template, parent, subject.Public(), issuer))

	file := filepath.Join(t.TempDir(), "certificate.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	return must(x509.ParseCertificate(der)), file
}

func TestOpenSSLVerifiesCertificatesAndTLS13(t *testing.T) {
	for _, algorithm := range []string{"ed25519", "ecdsa-p256", "ecdsa-p384", "ecdsa-p521", "rsa-2048"} {
		t.Run(algorithm, func(t *testing.T) {
			client := node.Client(t)
			caKey := newSigner(t, client, "ca", algorithm)
			serverKey := newSigner(t, client, "server", algorithm)

			ca := &x509.Certificate{Subject: pkix.Name{CommonName: "CA"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
			ca, caFile := issue(t, ca, ca, caKey, caKey)
			leaf, leafFile := issue(t, &x509.Certificate{DNSNames: []string{"localhost"}}, ca, serverKey, caKey)
			verify := exec.Command("openssl", "verify", "-x509_strict", "-check_ss_sig", "-CAfile", caFile, leafFile)
			if output, err := verify.CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, output)
			}

			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				io.WriteString(w, "served with "+tls.VersionName(r.TLS.Version))
			}))
			server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: serverKey}}}
			server.Config.ErrorLog = log.New(io.Discard, "", 0)
			server.StartTLS()
			defer server.Close()

			connect := func() ([]byte, error) {
				command := exec.Command("openssl", "s_client", "-quiet", "-connect", server.Listener.Addr().String(),
					"-CAfile", caFile, "-verify_hostname", "localhost", "-verify_return_error")
				command.Stdin = strings.NewReader("GET / HTTP/1.0\r\n\r\n")
				return command.CombinedOutput()
			}
			if output, err := connect(); err != nil || !strings.Contains(string(output), "served with TLS 1.3") {
				t.Fatalf("%v: %s", err, output)
			}

			must(client.Keys.DisableKey(t.Context(), &v1.KeyRequest{Key: "server"}))
			if output, err := connect(); err == nil {
				t.Errorf("a disabled key completes a handshake: %s", output)
			}
		})
	}
}

func TestASignerKeepsItsVersionThroughARotationAndTheMoveOfItsAlias(t *testing.T) {
	ctx := t.Context()
	client := node.Client(t)
	first := newSigner(t, client, "web", "ecdsa-p256")

	must(client.Keys.RotateKey(ctx, &v1.KeyRequest{Key: "web"}))
	second := must(client.Signer(ctx, "web", 0))
	restarted := must(client.Signer(ctx, "web", 1))
	if first.Version() != 1 || second.Version() != 2 {
		t.Fatalf("versions %d and %d", first.Version(), second.Version())
	}

	other := newSigner(t, client, "other", "ecdsa-p256")
	must(client.Keys.RemoveAlias(ctx, &v1.AliasRequest{Key: first.KeyID(), Alias: "web", MoveTo: other.KeyID()}))

	for signer, want := range map[*conclave.Signer]bool{first: true, restarted: true, second: false} {
		signature := must(signer.Sign(nil, sampleDigest, nil))
		if ecdsa.VerifyASN1(first.Public().(*ecdsa.PublicKey), sampleDigest, signature) != want {
			t.Errorf("version %d matches the first public key: %v", signer.Version(), !want)
		}
	}
}

func TestPSSUsesTheRequestedSaltLength(t *testing.T) {
	signer := newSigner(t, node.Client(t), "rsa", "rsa-2048")
	sign := func(saltLength int) ([]byte, error) {
		return signer.Sign(nil, sampleDigest, &rsa.PSSOptions{Hash: crypto.SHA256, SaltLength: saltLength})
	}

	for requested, want := range map[int]int{rsa.PSSSaltLengthEqualsHash: 32, rsa.PSSSaltLengthAuto: 222, 20: 20} {
		options := &rsa.PSSOptions{SaltLength: want}
		if err := rsa.VerifyPSS(signer.Public().(*rsa.PublicKey), crypto.SHA256, sampleDigest, must(sign(requested)), options); err != nil {
			t.Errorf("salt length %d: %v", requested, err)
		}
	}
	wantReason(t, conclaveerr.InvalidArgument, errorOf(sign(-2)))
	wantReason(t, conclaveerr.InvalidArgument, errorOf(sign(223)))
}

func TestASignerRefusesWhatItWouldSignDifferently(t *testing.T) {
	client := node.Client(t)
	edwards := newSigner(t, client, "edwards", "ed25519")
	nist := newSigner(t, client, "nist", "ecdsa-p256")

	wantReason(t, conclaveerr.InvalidArgument, errorOf(edwards.Sign(nil, make([]byte, 64), crypto.SHA512)))
	wantReason(t, conclaveerr.InvalidArgument, errorOf(edwards.Sign(nil, nil, &ed25519.Options{Context: "mail"})))
	wantReason(t, conclaveerr.InvalidArgument, errorOf(nist.Sign(nil, nil, crypto.SHA256)))
	wantReason(t, conclaveerr.InvalidArgument, errorOf(nist.Sign(nil, make([]byte, 20), crypto.SHA1)))
	wantReason(t, conclaveerr.InvalidArgument, errorOf(nist.Sign(nil, make([]byte, 16), crypto.MD5)))

	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	wantReason(t, conclaveerr.Interrupted, errorOf(nist.SignContext(canceled, sampleDigest, crypto.SHA256)))
}

func TestOtherKindsOfKeyNeitherSignNorDecrypt(t *testing.T) {
	client := node.Client(t)
	for _, algorithm := range []string{"aes-256-gcm-siv", "ecdh-p256", "x25519", "ecdsa-secp256k1", "ml-dsa-44"} {
		must(client.Keys.CreateKey(t.Context(), &v1.CreateKeyRequest{Alias: algorithm, Algorithm: algorithm}))
		wantReason(t, conclaveerr.KeyKind, errorOf(client.Signer(t.Context(), algorithm, 0)))
		wantReason(t, conclaveerr.KeyKind, errorOf(client.Decrypter(t.Context(), algorithm, 0)))
	}
	wantReason(t, conclaveerr.KeyKind, errorOf(client.Signer(t.Context(), "default/inbox", 0)))
}
