// Package conclavev1 has the messages and enums of Conclave's API.
//
// An optional field is a pointer, a nil slice, the zero secret or the zero time while it is unset. Of the fields of a
// oneof, set one. An enum keeps the values of later releases.
//
// A field for a plaintext, key material, a token or a share is a [Secret] or a [SecretText]. No format verb, logger or
// encoder shows its content, so a message that you store with encoding/json loses its secrets.
package conclavev1
