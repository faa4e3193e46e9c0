package local

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"example.org/conclave/sdk/go/conclaveerr"
)

// keyNames finds out which of a cipher's aliases and IDs names the key of a ciphertext. Only a node can resolve an alias.
type keyNames struct {
	current       string
	all           []string
	inLookupOrder []string
	lastByKeyID   sync.Map
}

// search is the state of one ciphertext while its names are tried.
type search struct {
	names     *keyNames
	keyID     string
	remaining []string
	err       error
}

func newKeyNames(current string, previous []string) *keyNames {
	return &keyNames{
		current:       current,
		all:           distinct(slices.Concat([]string{current}, previous)),
		inLookupOrder: distinct(slices.Concat(previous, []string{current})),
	}
}

// search starts with the likeliest name.
func (n *keyNames) search(keyID string) search {
	likeliest := keyID
	if last, isKnown := n.lastByKeyID.Load(keyID); isKnown {
		likeliest = last.(string)
	}

	first := max(slices.Index(n.all, likeliest), 0)
	return search{names: n, keyID: keyID, remaining: slices.Concat(n.all[first:], n.all[:first])}
}

func (s *search) isDone() bool {
	return len(s.remaining) == 0
}

func (s *search) name() string {
	return s.remaining[0]
}

func (s *search) skipName() {
	s.remaining = s.remaining[1:]
}

// record takes the outcome under the present name. If all names belong to other keys, the first error remains.
func (s *search) record(err error) {
	if err == nil {
		s.names.lastByKeyID.Store(s.keyID, s.name())
	}

	isWrongKey := errors.Is(err, conclaveerr.CiphertextWrongKey)
	if !isWrongKey && !errors.Is(err, conclaveerr.NotFound) {
		s.err = err
		s.remaining = nil
		return
	}

	if isWrongKey {
		err = amended(err, func(copied *conclaveerr.Error) {
			copied.Next = fmt.Sprintf("if the alias has moved away from this ciphertext's key, pass WithPreviousKeys(%q) to Local", s.keyID)
		})
	}
	if s.err == nil {
		s.err = err
	}
	s.skipName()
}
