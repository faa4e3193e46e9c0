package text

import (
	"strings"
	"testing"
)

func FuzzSavedCredentials(f *testing.F) {
	f.Add([]byte("> Token: " + apiPrefix + strings.Repeat("abcdefg\r\n", 12)))
	f.Add([]byte("A=" + loginPrefix + strings.Repeat("AQAA", 12) + "\nB=eyJh.eyJz.c2ln"))
	f.Add([]byte("\x93-----BEGIN CERTIFICATE-----\\nAAAA\\n-----END CERTIFICATE-----\x94"))

	f.Fuzz(func(t *testing.T, data []byte) {
		if token, err := Token(data); err == nil && (token == "" || leading(token, alphanumeric+"+/_=-.") != token) {
			t.Errorf("%q cannot be sent in a header", token)
		}
		if sections, err := PEM(data, "CERTIFICATE"); err == nil && len(sections[0]) == 0 {
			t.Error("the section is empty")
		}
	})
}
