package message

import (
	"fmt"
	"unicode/utf8"

	"example.org/conclave/sdk/go/conclaveerr"
)

// These are a node's limits, so that a program behaves alike with and without branch keys.
const (
	maxPlaintextBytes = 16 << 20
	maxIndexedBytes   = 64 << 10
	maxColumnBytes    = 255
)

// CheckPlaintext refuses a plaintext that does not fit into a message.
func CheckPlaintext(plaintext []byte) error {
	return checkLength("plaintext", plaintext, maxPlaintextBytes, "split the data, or run `conclave encrypt`")
}

// CheckIndexed refuses a column name or a value that cannot be indexed.
func CheckIndexed(column string, value []byte) error {
	if column == "" || len(column) > maxColumnBytes || !utf8.ValidString(column) {
		problem := fmt.Sprintf("the name of a column must have 1 to %d bytes of UTF-8", maxColumnBytes)
		return conclaveerr.New(conclaveerr.InvalidArgument, problem, "pass a name such as users.email")
	}
	return checkLength("value", value, maxIndexedBytes, "index a hash of the value")
}

func checkLength(name string, value []byte, limit int, next string) error {
	if len(value) <= limit {
		return nil
	}

	problem := fmt.Sprintf("the %s is %d bytes long; the limit is %d", name, len(value), limit)
	return conclaveerr.New(conclaveerr.TooLarge, problem, next)
}
