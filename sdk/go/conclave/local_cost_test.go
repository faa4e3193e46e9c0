package conclave_test

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"slices"
	"testing"
	"time"
)

const (
	maxCostRatio     = 1.3
	messagesPerRound = 50
)

// BenchmarkLocalEncryption compares the encryption of 1 KiB with HKDF and AES-GCM alone, which get no random salt.
// Short rounds alternate, and their median counts, so that other work on the machine does not change the ratio.
func BenchmarkLocalEncryption(b *testing.B) {
	ctx := b.Context()
	local := must(node.Client(b).Local("default/orders"))
	plaintext := make([]byte, 1024)
	tenant := []byte(`{"tenant":"a"}`)
	recordID := []byte("17")

	branchKey := make([]byte, 32)
	nonce := make([]byte, 12)
	info := "conclave/message-key/v2" + string(must(local.Encrypt(ctx, plaintext, tenant, recordID))[:57])

	var sdk, bare []float64
	for b.Loop() {
		sdk = append(sdk, nanosecondsOf(func() { must(local.Encrypt(ctx, plaintext, tenant, recordID)) }))
		bare = append(bare, nanosecondsOf(func() {
			derived := must(hkdf.Expand(sha256.New, branchKey, info, 64))
			must(cipher.NewGCM(must(aes.NewCipher(derived[:32])))).Seal(nil, nonce, plaintext, recordID)
		}))
	}

	var ratios []float64
	for round := range sdk {
		ratios = append(ratios, sdk[round]/bare[round])
	}
	b.ReportMetric(median(sdk), "ns/op")
	b.ReportMetric(median(bare), "bare-ns/op")
	b.ReportMetric(median(ratios), "ratio")
	if median(ratios) > maxCostRatio {
		b.Errorf("%.0f ns are %.2f times the bare cost; the limit is %v", median(sdk), median(ratios), maxCostRatio)
	}
}

func nanosecondsOf(encrypt func()) float64 {
	began := time.Now()
	for range messagesPerRound {
		encrypt()
	}
	return float64(time.Since(began)) / messagesPerRound
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
