package message

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"

	"example.org/conclave/sdk/go/conclaveerr"
	v1 "example.org/conclave/sdk/go/conclavev1"
)

var secret = bytes.Repeat([]byte("Z"), keyBytes)

func derivedKeys() *v1.DerivedBranchKeys {
	return &v1.DerivedBranchKeys{
		KeyID:          "01234567-89ab-4def-8123-456789abcdef",
		Versions:       []*v1.DerivedBranchKey{{Version: 1, Plaintext: v1.NewSecret(secret)}},
		PrimaryVersion: 1,
		MessageFormat:  2,
	}
}

func branchKeys(t testing.TB) *BranchKeys {
	keys, err := NewBranchKeys(derivedKeys(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

func TestMalformedKeysAreRefused(t *testing.T) {
	for name, damage := range map[string]func(*v1.DerivedBranchKeys){
		"short key ID":    func(keys *v1.DerivedBranchKeys) { keys.KeyID = "01" },
		"no versions":     func(keys *v1.DerivedBranchKeys) { keys.Versions = nil },
		"null version":    func(keys *v1.DerivedBranchKeys) { keys.Versions[0] = nil },
		"empty secret":    func(keys *v1.DerivedBranchKeys) { keys.Versions[0].Plaintext = v1.Secret{} },
		"missing primary": func(keys *v1.DerivedBranchKeys) { keys.PrimaryVersion = 2 },
	} {
		keys := derivedKeys()
		damage(keys)
		if _, err := NewBranchKeys(keys, 0); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}

	if _, err := Seal(nil, make([]byte, keyBytes), nil, nil, nil); err == nil {
		t.Error("a message key without a nonce was accepted")
	}
}

func TestNoVerbPrintsABranchKey(t *testing.T) {
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d", "%t"} {
		printed := fmt.Sprintf(verb, branchKeys(t))
		for _, form := range []string{"ZZZZ", "5a5a5a5a", "90 90", "0x5a, 0x5a", "uint8=90"} {
			if strings.Contains(printed, form) {
				t.Errorf("%s prints %s", verb, printed)
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	keys := branchKeys(f)
	valid, err := keys.Encrypt([]byte("row"), nil)
	if err != nil {
		f.Fatal(err)
	}

	f.Add(valid)
	f.Add(hex.AppendEncode([]byte(`\x`), valid))
	f.Add(base64.StdEncoding.AppendEncode(nil, valid))
	for marker := range layouts {
		f.Add([]byte(marker))
		f.Add(append([]byte(marker+remoteMarker), make([]byte, 200)...))
	}

	f.Fuzz(func(t *testing.T, data []byte) {
		parsed, err := Parse(data)
		if err != nil {
			if !errors.Is(err, conclaveerr.CiphertextInvalid) {
				t.Fatalf("unexpected error: %v", err)
			}
			return
		}

		if len(parsed.KeyID()) != len(derivedKeys().KeyID) {
			t.Errorf("key ID %s, version %d", parsed.KeyID(), parsed.Version())
		}
		if parsed.Kind() == Format1 && !bytes.Equal(parsed.WithWrappedKey(parsed.WrappedKey()), parsed.Bytes) {
			t.Error("the same wrapped key gives another message")
		}
		if keys.Reads(parsed) {
			if plaintext, err := keys.Decrypt(parsed, nil); err == nil && string(plaintext) != "row" {
				t.Errorf("a changed message decrypts to %q", plaintext)
			}
		}
	})
}
