//go:build unix

package conclave_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "example.org/conclave/sdk/go/conclavev1"
)

// BenchmarkRemoteCalls compares the CPU time of calls with that of net/http and encoding/json alone, which decode into maps.
func BenchmarkRemoteCalls(b *testing.B) {
	ctx, client := b.Context(), node.Client(b).InInstance("default")
	for range 1_000 {
		must(client.Keys.CreateKey(ctx, &v1.CreateKeyRequest{}))
	}

	type object = map[string]any
	data := make([]byte, 48<<10)
	for _, plaintext := range [][]byte{data[:64], data} {
		compare(b, "Crypto/Encrypt", object{"key": "orders", "plaintext": plaintext}, func() {
			must(client.Encrypt(ctx, "orders", plaintext, nil))
		})
		compare(b, "Crypto/Sign", object{"key": "web", "message": plaintext}, func() {
			must(client.Sign(ctx, "web", plaintext))
		})
	}

	items := slices.Repeat([]object{{"key": "orders", "plaintext": data[:64]}}, 1_000)
	batch := slices.Repeat([]*v1.EncryptRequest{{Key: "orders", Plaintext: v1.NewSecret(data[:64])}}, 1_000)
	compare(b, "Crypto/BatchEncrypt", object{"items": items}, func() {
		must(client.Crypto.BatchEncrypt(ctx, &v1.BatchEncryptRequest{Items: batch}))
	})
	compare(b, "Keys/ListKeys", object{"limit": 1_000}, func() {
		must(client.Keys.ListKeys(ctx, &v1.ListKeysRequest{Limit: 1_000}))
	})
}

func compare(b *testing.B, method string, request any, call func()) {
	post := plainClient()
	b.Run(fmt.Sprint(method, "/", len(must(json.Marshal(request))), "B"), func(b *testing.B) {
		var ratios []float64
		for b.Loop() {
			ratios = append(ratios, cpuTimeOf(call)/cpuTimeOf(func() { post(method, request) }))
		}
		b.ReportMetric(median(ratios), "ratio")
	})
}

func plainClient() func(method string, request any) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("CONCLAVE_CA_CERT"))))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	token := strings.TrimSpace(string(must(os.ReadFile(os.Getenv("CONCLAVE_TOKEN_FILE")))))

	return func(method string, message any) {
		url := "https://" + os.Getenv("CONCLAVE_ADDR") + "/conclave.v1." + method
		request := must(http.NewRequest(http.MethodPost, url, bytes.NewReader(must(json.Marshal(message)))))
		request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		response := must(client.Do(request))
		defer response.Body.Close()

		var answer map[string]any
		if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || response.StatusCode != http.StatusOK {
			panic(fmt.Sprint(response.Status, answer, err))
		}
	}
}

func cpuTimeOf(call func()) float64 {
	now := func() int64 {
		var usage syscall.Rusage
		must(0, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return usage.Utime.Nano() + usage.Stime.Nano()
	}
	before := now()
	nanosecondsOf(call)
	return float64(now() - before)
}
