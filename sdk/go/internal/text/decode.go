// Package text reads text as editors, shells, mail and chat leave it. Its errors never quote the text.
//
// It follows conclave_formats::text. The conformance suite runs both on tests/inputs/saved/cases.json.
package text

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// The start of a text is enough to recognize UTF-16 without a byte order mark.
const sampleBytes = 64

var packagings = []struct{ start, how, command string }{
	{"\x1f\x8b\x08", "compressed with gzip", "gunzip"},
	{"\x28\xb5\x2f\xfd", "compressed with zstd", "unzstd"},
	{"\xfd7zXZ\x00", "compressed with xz", "unxz"},
	{"PK\x03\x04", "a ZIP archive", "unzip"},
	{"age-encryption.org/", "encrypted with age", "age -d -i KEY"},
	{"LS0tLS1CRUdJT", "encoded in base64 a second time", "base64 -d"},
	{"Y25jbHZf", "encoded in base64 a second time", "base64 -d"},
}

// The characters 0x80 to 0x9f. The others are those of Latin-1.
var windows1252 = []rune("€\ufffd‚ƒ„…†‡ˆ‰Š‹Œ\ufffdŽ\ufffd\ufffd‘’“”•–—˜™š›œ\ufffdžŸ")

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode reads UTF-8, UTF-16 or UTF-32 with any line ends. It reads other bytes as Windows-1252.
func Decode(data []byte) (string, error) {
	begins := func(start string) bool { return bytes.HasPrefix(data, []byte(start)) }
	for _, packaging := range packagings {
		if begins(packaging.start) {
			return "", fmt.Errorf("the input is %s; restore the original with `%s`", packaging.how, packaging.command)
		}
	}

	var characters []rune
	switch {
	case begins("\xff\xfe\x00\x00"):
		characters = fromUTF32(data, binary.LittleEndian)
	case begins("\x00\x00\xfe\xff"):
		characters = fromUTF32(data, binary.BigEndian)
	case begins("\xff\xfe") || looksLikeUTF16(data, binary.LittleEndian):
		characters = fromUTF16(data, binary.LittleEndian)
	case begins("\xfe\xff") || looksLikeUTF16(data, binary.BigEndian):
		characters = fromUTF16(data, binary.BigEndian)
	default:
		characters = fromUTF8(data)
	}

	return lineEnds.Replace(strings.TrimPrefix(string(characters), "\ufeff")), nil
}

func looksLikeUTF16(data []byte, order binary.ByteOrder) bool {
	sample := fromUTF16(data[:min(len(data), sampleBytes)], order)
	latin := 0
	for _, character := range sample {
		if 0 < character && character <= 0xff {
			latin++
		}
	}
	return 2*latin > len(sample)
}

func fromUTF32(data []byte, order binary.ByteOrder) (characters []rune) {
	for ; len(data) >= 4; data = data[4:] {
		characters = append(characters, rune(order.Uint32(data)))
	}
	return characters
}

func fromUTF16(data []byte, order binary.ByteOrder) []rune {
	var units []uint16
	for ; len(data) >= 2; data = data[2:] {
		units = append(units, order.Uint16(data))
	}
	return utf16.Decode(units)
}

func fromUTF8(data []byte) (characters []rune) {
	for len(data) > 0 {
		character, size := utf8.DecodeRune(data)
		if character == utf8.RuneError && size == 1 {
			if character = rune(data[0]); character < 0xa0 {
				character = windows1252[character-0x80]
			}
		}

		characters = append(characters, character)
		data = data[size:]
	}
	return characters
}
