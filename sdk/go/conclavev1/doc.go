// Package conclavev1 has the messages and enums of Conclave's API.
//
// An optional field is a pointer, a nil slice or the zero time while it is unset. Of the fields of a oneof, set one.
// An enum keeps the values of later releases.
//
// The packages fmt and log/slog print a message without its bytes, tokens and shares. They bypass the methods that do
// so if the message is in an unexported field, and with a verb that go vet reports as wrong (%w, or %p without a
// pointer). encoding/json writes every field, and so does slog's JSON handler for a message inside your own value.
package conclavev1
