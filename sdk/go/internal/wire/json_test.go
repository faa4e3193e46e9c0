package wire_test

import (
	"bytes"
	"math"
	"testing"

	v1 "example.org/conclave/sdk/go/conclavev1"
	"example.org/conclave/sdk/go/internal/wire"
)

const page = `{"logIndex": "18446744073709551615", "later": [1], "keys": [
	{"state": "KEY_STATE_UNSPECIFIED", "primaryVersion": 2, "labels": {"a": "b"}},
	{"state": "KEY_STATE_LATER", "createdAt": "2027-01-02T03:04:05.678Z"}]}`

func TestUnmarshalKeepsLargeNumbersAndAcceptsALaterRelease(t *testing.T) {
	var got v1.ListKeysAnswer
	if err := wire.Unmarshal([]byte(page), &got); err != nil {
		t.Fatal(err)
	}

	if got.LogIndex != math.MaxUint64 || got.Keys[0].State != v1.KeyStateUnspecified || got.Keys[1].State != "KEY_STATE_LATER" {
		t.Errorf("got %v", got)
	}
}

func TestMarshalLeavesOutDefaultsButKeepsOptionalFields(t *testing.T) {
	got, err := wire.Marshal(v1.SignRequest{Key: `\ufffd`, Message: v1.NewSecret([]byte{}), Digest: []byte{}, SaltLength: new(uint32)})
	if string(got) != `{"digest":"","key":"\\ufffd","saltLength":0}` {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestSecretsKeepTheirContentAndPresence(t *testing.T) {
	for want, message := range map[string]any{
		`{"items":[{"plaintext":"YQ=="},{}]}`: &v1.BatchEncryptRequest{},
		`{"secret":"a"}`:                      &v1.CreateTokenAnswer{},
		`{"plain":""}`:                        &v1.ImportKeyRequest{},
		`{"newShare":""}`:                     &v1.SubmitProofRequest{},
	} {
		err := wire.Unmarshal([]byte(want), message)
		if got, _ := wire.Marshal(message); string(got) != want {
			t.Errorf("%s became %s, %v", want, got, err)
		}
	}
}

func TestMarshalRefusesInvalidUTF8(t *testing.T) {
	if got, err := wire.Marshal(v1.SignRequest{Key: "caf\xe9"}); err == nil {
		t.Errorf("got %s", got)
	}
}

func FuzzUnmarshal(f *testing.F) {
	f.Add([]byte(page))
	f.Add([]byte(`{"keys": [{"createdAt": {}, "labels": [], "state": 9}, "key", null]}`))

	f.Fuzz(func(t *testing.T, data []byte) {
		var first, second v1.ListKeysAnswer
		if wire.Unmarshal(data, &first) != nil {
			return
		}

		encoded, _ := wire.Marshal(first)
		err := wire.Unmarshal(encoded, &second)
		if again, _ := wire.Marshal(second); encoded != nil && !bytes.Equal(encoded, again) {
			t.Errorf("%s became %s, %v", encoded, again, err)
		}
	})
}
